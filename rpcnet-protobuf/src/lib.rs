//! Protobuf for rpcnet services.
