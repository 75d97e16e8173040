//! Serves rpcnet services to gRPC, gRPC-Web and Connect clients.
