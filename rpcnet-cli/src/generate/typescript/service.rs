//! Generates the methods, the client and the handler interface of a service.

use rpcnet_schema::{MethodDescription, Primitive, ServiceDescription, Type};

use super::{
    definitions::{NO_ARGUMENTS, Typed, Types},
    syntax::{block, camel_case, comment, literal},
};
use crate::generate::{method_id, names::Scope, peer_schema::PeerSchema};

/// The code of one method, for each of the declarations of its service.
struct Parts {
    description: String,
    client: String,
    api: String,
    handler: String,
    route: String,
}

/// The code of a service.
pub(super) struct Code {
    /// The stem of the declarations' identifiers.
    pub(super) name: String,
    pub(super) declarations: String,
    /// The body of the interface with the client's methods.
    pub(super) api: String,
}

pub(super) fn generate<'a>(
    service: &'a ServiceDescription,
    schema: Option<&PeerSchema>,
    types: &Types<'a>,
    scope: &mut Scope,
) -> Result<Code, String> {
    let name = scope.add(&service.name, types.input);
    let [client, handler, serve] = [format!("{name}Client"), format!("{name}Handler"), format!("serve{name}")]
        .map(|name| scope.add(&name, types.input));
    // An object with a method `then` could not be the result of a promise.
    let wire_names: Vec<_> = service.methods.iter().map(|method| method.name.as_str()).collect();
    let members = Scope::new(["constructor", "then"]).members(&wire_names, camel_case, types.input);
    let schema = schema.filter(|_| !service.methods.is_empty());
    let constant = schema.map(|_| scope.add_private(&format!("_{name}Schema")));
    let declaration =
        schema.zip(constant.as_ref()).map(|(schema, constant)| declare(schema, constant)).unwrap_or_default();
    let mut methods = Vec::new();
    for (method, member) in service.methods.iter().zip(&members) {
        let parts = parts(service, method, &name, member, constant.as_deref(), types);
        methods
            .push(parts.map_err(|problem| format!("cannot generate `{}.{}`: {problem}", service.name, method.name))?);
    }

    let each = |part: fn(&Parts) -> &String| methods.iter().map(part).cloned();
    // A `Proxy`, such as Vue's `ref`, cannot reach a field with `#`. No method has a `$` in its name.
    let constructor = "private readonly $client: rpcnet.Channel;\n\n\
        constructor(client: rpcnet.Channel) {\n  this.$client = client;\n}";
    let descriptions = block("{", each(|parts| &parts.description), "}");
    // Query keys start with this name. That of the class does not survive a minifier.
    let service_name = format!("static readonly serviceName: string = {};", literal(&service.name));
    let calls = block("{", [service_name, constructor.to_owned()].into_iter().chain(each(|parts| &parts.client)), "}");
    let signatures = block("{", each(|parts| &parts.handler), "}");
    let routes = block("{", [format!("return {};", block("[", each(|parts| &parts.route), "]"))], "}");
    let documentation = comment(&service.documentation);
    let declarations = format!(
        "{declaration}\n/** The methods of the service. They recognize and create its application errors. */\n\
         export const {name} = {descriptions};\n\n\
         {documentation}export class {client} {calls}\n\n\
         {documentation}export interface {handler} {signatures}\n\n\
         /** Returns the service for the option `services` of `connect`. */\n\
         export function {serve}(handler: {handler}): rpcnet.Service {routes}\n"
    );
    let api = block("{", each(|parts| &parts.api), "}");
    Ok(Code { name, declarations, api })
}

/// Returns the constant with the description that servers compare.
fn declare(schema: &PeerSchema, constant: &str) -> String {
    let properties = [
        format!("service: {:#018x}n,", schema.service_id),
        format!("fingerprint: {:#018x}n,", schema.fingerprint),
        format!("description: {},", schema.lines.join("\n  ")),
    ];
    format!("\nconst {constant}: rpcnet.Schema = {};\n", block("{", properties, "}"))
}

/// Generates a method that has the identifier `name` in the constant `methods`.
fn parts<'a>(
    service: &ServiceDescription,
    method: &'a MethodDescription,
    methods: &str,
    name: &str,
    schema: Option<&str>,
    types: &Types<'a>,
) -> Result<Parts, String> {
    let mut args = types.object(&method.arguments, Some("arguments"))?;
    if method.arguments.is_empty() {
        args.ty = NO_ARGUMENTS.into();
    }
    let response_for = |types: Types<'a>| match method.response {
        Type::Primitive(Primitive::Unit) if !method.streams_responses => Ok(Typed::new("void", "codec.nothing")),
        _ => types.of(&method.response),
    };
    let response = response_for(*types)?;
    let error = types.of(&method.error)?;
    let requests = method.requests.as_ref().map(|ty| types.of(ty)).transpose()?;

    let allowed: Vec<_> = method.allowed_callers.iter().map(|caller| literal(caller)).collect();
    let properties = [
        Some(format!("name: {},", literal(&format!("{}.{}", service.name, method.name)))),
        Some(format!("id: {:#018x}n,", method_id(service, method))),
        Some(format!("args: {},", args.codec)),
        requests.as_ref().map(|requests| format!("requests: {},", requests.codec)),
        Some(format!("response: {},", response.codec)),
        Some(format!("error: {},", error.codec)),
        method.streams_responses.then(|| "streamsResponses: true,".into()),
        (method.idempotent || method.resume.is_some()).then(|| "idempotent: true,".into()),
        method.timeout.map(|timeout| format!("timeout: {},", timeout.as_micros().div_ceil(1000))),
        method.resume.as_ref().map(|argument| resume(method, argument, types)).transpose()?,
        method.no_cancel.then(|| "noCancel: true,".into()),
        (!allowed.is_empty()).then(|| format!("allow: [{}],", allowed.join(", "))),
        schema.map(|schema| format!("schema: {schema},")),
    ];
    let arguments = &args.ty;
    let value = &response.ty;
    let request = requests.as_ref().map_or("never", |typed| &typed.ty);
    let properties = block("{", properties.into_iter().flatten(), "}");
    let description =
        format!("{name}: new rpcnet.Method<{arguments}, {value}, {}, {request}>({properties}),", error.ty);

    let if_requests = |code: String| if requests.is_some() { code } else { String::new() };
    let passed = if_requests(", requests".into());
    // The codecs have the types of received values, although they accept more.
    let cast_unless = |is_equal: bool| if is_equal { "" } else { " as never" };
    let sending = types.sent();
    let sent_value = response_for(sending)?.ty;
    let result_cast = cast_unless(sent_value == *value);
    let (function, returned, result) = match method.streams_responses {
        true => ("stream", format!("rpcnet.ResponseStream<{value}>"), format!("rpcnet.Items<{sent_value}>")),
        false => ("call", format!("Promise<{value}>"), sent_value),
    };
    let is_optional = requests.is_none() && method.arguments.iter().all(|argument| argument.optional);
    let default = if is_optional { " = {}" } else { "" };
    let documentation = comment(&method.documentation);
    let accepted = sending.widened(&method.arguments, Types::typed_arrays)?;
    // Only the class accepts buffers and files, so that a mock of the interface needs to handle just one type.
    let sent = sending.widened(&method.arguments, Types::arrays_or_buffer)?;
    let cast = cast_unless(sent == *arguments);
    let sent_request = method.requests.as_ref().map(|ty| sending.of(ty)).transpose()?;
    let sent_request = sent_request.as_ref().map_or(request, |typed| &typed.ty);
    let items = if_requests(format!(", requests: rpcnet.Items<{sent_request}>"));
    let (sent_items, items_cast) = match &method.requests {
        Some(ty) if types.is_bytes(ty) => (", requests: rpcnet.Chunks", " as never"),
        _ => (items.as_str(), cast_unless(sent_request == request)),
    };
    let client = format!(
        "\n{documentation}{name}(args: {sent}{default}{sent_items}, options?: rpcnet.CallOptions): {returned} {{\n  \
         return this.$client.{function}({methods}.{name}, args{cast}, options{passed}{items_cast});\n}}",
    );
    // Without quotes, `new` would declare a constructor.
    let key = if name == "new" { literal(name) } else { name.to_owned() };
    let mark = if is_optional { "?" } else { "" };
    let api = format!("{documentation}{key}(args{mark}: {accepted}{items}, options?: rpcnet.CallOptions): {returned};");
    let handler = format!(
        "{documentation}{key}(args: {arguments}{}, context: rpcnet.Context): {result} | Promise<{result}>;",
        if_requests(format!(", requests: AsyncIterable<{request}>")),
    );
    let route = format!(
        "rpcnet.route({methods}.{name}, (args, context{passed}) => handler.{name}(args{passed}, context){result_cast}),"
    );
    Ok(Parts { description, client, api, handler, route })
}

/// Returns the property with the function that sets the argument `name` after each item.
fn resume<'a>(method: &'a MethodDescription, name: &str, types: &Types<'a>) -> Result<String, String> {
    let argument = method.arguments.iter().find(|argument| argument.name == name);
    let argument = argument.ok_or_else(|| format!("it has no argument `{name}`"))?;
    let key = literal(name);
    let Some(cursor) = &method.cursor else {
        let one = if types.of(&argument.ty)?.ty == "bigint" { "1n" } else { "1" };
        return Ok(format!("resume: (args) => ({{ ...args, [{key}]: args[{key}] + {one} }}),"));
    };
    let field = (types.input.types.cursor(method))
        .map(|(fields, index)| &fields[index])
        .filter(|field| !field.omitted || matches!(field.ty, Type::Optional(_)))
        .ok_or_else(|| format!("its items are not described with a field `{cursor}` that is always sent"))?;
    let mut value = format!("item[{}]", literal(&field.name));
    if field.optional || field.uncertain || field.omitted {
        value.push_str(if matches!(field.ty, Type::Optional(_)) { " ?? null" } else { "!" });
    }
    if argument.ty != field.ty && types.can_be_nil(&field.ty) && !types.is_opaque(&field.ty) {
        value = format!("{{ some: {value} }}");
    }
    Ok(format!("resume: (args, item) => ({{ ...args, [{key}]: {value} }}),"))
}
