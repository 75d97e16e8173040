//! Writes the trait of a service, in the module that tonic would put it in.

use heck::ToSnakeCase;
use prost_reflect::{
    MessageDescriptor, MethodDescriptor, ServiceDescriptor, prost_types::method_options::IdempotencyLevel,
};

use super::{
    Importer, deprecation,
    modules::{Module, ModulePath, block},
    names,
};

/// The methods that each generated client has.
const RESERVED: [&str; 5] = ["new", "connect", "with_timeout", "with_metadata", "with_response_metadata"];
const STATUS: &str = "::rpcnet_grpc::Status";

/// Returns the Rust type of a request or a response, as a module names it.
pub(super) type TypeOf<'a> = &'a dyn Fn(MessageDescriptor, &[String]) -> String;

impl Importer {
    pub(super) fn service(&self, service: &ServiceDescriptor, type_of: TypeOf<'_>, root: &mut Module) {
        let module = module_of_service(service);
        let methods: Vec<_> = service.methods().map(|method| self.method(&method, type_of, &module)).collect();
        // The macro needs a method. The gateway does not serve this one.
        let methods = if methods.is_empty() { "async fn unused(&self) {}".to_owned() } else { methods.join("\n") };
        let item = [
            self.comments.documentation(&service.parent_file(), service.path()),
            format!("#[::rpcnet::service(name = {:?})]\n", service.full_name()),
            deprecation(service.service_descriptor_proto().options.as_ref().and_then(|it| it.deprecated)).to_owned(),
            block(&format!("pub trait {}", names::pascal(service.name())), &methods),
        ];
        root.add(&module, item.concat());
    }

    fn method(&self, method: &MethodDescriptor, type_of: TypeOf<'_>, module: &[String]) -> String {
        let mut lines = self.comments.documentation(&method.parent_file(), method.path());
        let options = method.method_descriptor_proto().options.as_ref();
        if options.is_some_and(|options| options.idempotency_level() != IdempotencyLevel::IdempotencyUnknown) {
            lines += "#[rpc(idempotent)]\n";
        }
        lines += deprecation(options.and_then(|options| options.deprecated));
        let name = rust_method(method);
        if name != names::snake(method.name()) {
            lines += &format!("#[rpc(rename = {:?})]\n", names::snake(method.name()));
        }
        let result = self.standard("result::Result");
        let [mut request, mut response] = [method.input(), method.output()].map(|message| type_of(message, module));
        if method.is_client_streaming() {
            request = format!("::rpcnet::Streaming<{request}>");
        }
        if method.is_server_streaming() {
            response = format!("impl ::rpcnet::stream::Stream<Item = {result}<{response}, {STATUS}>>");
        }
        format!("{lines}async fn {name}(&self, request: {request}) -> {result}<{response}, {STATUS}>;\n")
    }
}

pub(super) fn module_of_service(service: &ServiceDescriptor) -> ModulePath {
    let mut module = names::module_of(service.full_name());
    module.push(format!("{}_server", service.name().to_snake_case()));
    module
}

/// Returns the name of a method in its trait.
pub(super) fn rust_method(method: &MethodDescriptor) -> String {
    let name = names::snake(method.name());
    if RESERVED.contains(&name.as_str()) { name + "_" } else { name }
}
