"""Stock tools and clients, with files that `rpcnet gen proto` has written."""

import json
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import nginx
import pytest
from programs import CERTS, TESTS, generate_proto, run, serve

FILE = "shop/v1/shop.proto"
SERVICE = "shop.v1.ShopService"
OFFER = {
    "article": "tea \u2615",
    "totalCents": "750",
    "shipping": ["SHIPPING_STANDARD", "SHIPPING_EXPRESS"],
    "stock": {"Oslo": 10},
}
JARS = [
    *(f"grpc-{name}" for name in ["api", "context", "core", "netty", "protobuf", "protobuf-lite", "stub"]),
    *(f"netty-{name}" for name in ["buffer", "codec", "codec-http", "codec-http2", "common", "handler"]),
    *(f"netty-{name}" for name in ["handler-proxy", "resolver", "transport", "transport-native-unix-common"]),
    *["geronimo-annotation-1.3-spec", "guava", "jctools-core", "perfmark-api", "proto-google-common-protos"],
    "protobuf",
]


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    folder = tmp_path_factory.mktemp("shop")
    generate_proto("shop", "Shop", folder)
    return folder


@pytest.fixture(scope="module")
def addresses(folder, tmp_path_factory):
    with (
        serve("shop", folder, FILE) as addresses,
        nginx.proxy(addresses["plaintext"], tmp_path_factory.mktemp("nginx")) as proxy,
    ):
        yield addresses | {"nginx": proxy}


@pytest.fixture(params=["plaintext", "tls", "nginx"])
def grpcurl(request, addresses):
    def grpcurl(*arguments, data=None, succeeds=True):
        options = ["-cacert", CERTS / "ca.pem"] if request.param == "tls" else ["-plaintext"]
        if data is not None:
            options += ["-d", json.dumps(data)]
        return run("grpcurl", *options, addresses[request.param], *arguments, succeeds=succeeds)

    return grpcurl


def test_grpcurl_lists_services_and_methods(grpcurl):
    assert {SERVICE, "grpc.health.v1.Health"} <= set(grpcurl("list").split())
    assert grpcurl("list", SERVICE).split() == [f"{SERVICE}.{name}" for name in ["Pack", "Quote", "Scan", "Total"]]


def test_grpcurl_describes_services_with_their_documentation(grpcurl):
    assert "// Returns the price of an order." in grpcurl("describe")
    assert "uint32 quantity = 2;" in grpcurl("describe", "shop.v1.QuoteRequest")


def test_grpcurl_calls_a_method(grpcurl):
    response = grpcurl(f"{SERVICE}/Quote", data={"article": OFFER["article"], "quantity": 3})
    assert json.loads(response) == {"value": OFFER}


def test_grpcurl_decodes_a_typed_error(grpcurl):
    output = grpcurl(f"{SERVICE}/Quote", data={"quantity": 11}, succeeds=False)
    assert "Code: NotFound" in output
    assert '"available": 10' in output


def test_grpcurl_checks_health(grpcurl):
    check = partial(grpcurl, "grpc.health.v1.Health/Check")
    for service in ["", SERVICE]:
        assert json.loads(check(data={"service": service})) == {"status": "SERVING"}
    assert "Code: NotFound" in check(data={"service": "Unknown"}, succeeds=False)


def test_buf_lint_accepts_generated_files(tmp_path):
    for mode, service in [("shop", "Shop"), ("director", "Model"), ("first", "Users"), ("compatible", "Users")]:
        generate_proto(mode, service, tmp_path)
    run("buf", "lint", cwd=tmp_path)


@pytest.mark.parametrize("version", ["compatible", "breaking"])
def test_buf_breaking_accepts_only_the_compatible_version(version, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    generate_proto("first", "Users", old)
    shutil.copytree(old, new)
    file = generate_proto(version, "Users", new)
    assert (old / file).read_text() != (new / file).read_text()
    output = run("buf", "breaking", new, "--against", old, succeeds=version == "compatible")
    assert ('"role"' in output) == (version == "breaking")


def test_java_makes_all_kinds_of_call(folder, addresses, tmp_path):
    plugin = "--plugin=protoc-gen-grpc=/usr/bin/grpc_java_plugin"
    run("/usr/bin/protoc", f"-I{folder}", plugin, f"--java_out={tmp_path}", f"--grpc_out={tmp_path}", FILE)
    classes = ":".join([str(tmp_path), *(f"/usr/share/java/{name}.jar" for name in JARS)])
    run("javac", "-cp", classes, "-d", tmp_path, TESTS / "ShopClient.java", *tmp_path.rglob("*.java"))
    run("java", "-cp", classes, "ShopClient", addresses["plaintext"], addresses["nginx"])


@pytest.fixture(scope="module")
def browser_results(folder, tmp_path_factory):
    """Runs `page.js` against a gateway that allows its origin, and against one that does not."""
    site = tmp_path_factory.mktemp("site")
    run("protoc", f"-I{folder}", f"--es_out={site}", FILE)
    for name in ["page.js", "browser.js"]:
        shutil.copy(TESTS / name, site)
    run("esbuild", "page.js", "--bundle", "--global-name=shop", "--outfile=bundle.js", cwd=site)
    (site / "index.html").write_text('<!doctype html><script src="bundle.js"></script>')
    handler = partial(SimpleHTTPRequestHandler, directory=site)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as pages, ThreadPoolExecutor() as threads:
        threads.submit(pages.serve_forever)
        origin = f"http://127.0.0.1:{pages.server_port}"
        try:
            with serve("shop", folder, FILE, ORIGIN=origin) as allowing, serve("shop", folder, FILE) as refusing:
                gateways = [f"http://{gateway['plaintext']}" for gateway in [allowing, refusing]]
                return json.loads(run("node", site / "browser.js", shutil.which("chromium"), origin, *gateways))
        finally:
            pages.shutdown()


@pytest.mark.parametrize("protocol", ["connect-json", "connect-binary", "grpc-web"])
def test_connect_web_calls_only_from_an_allowed_origin(protocol, browser_results):
    allowed, refused = (results[protocol] for results in browser_results)
    error = {"code": "NotFound", "details": [{"outOfStock": {"available": 10}}]}
    assert allowed == {
        "unary": {"value": OFFER},
        "failedUnary": error,
        "stream": [1, 2, 3],
        "failedStream": [*range(1, 11), error],
    }
    assert refused["unary"] == {"code": "Unknown", "details": []}
