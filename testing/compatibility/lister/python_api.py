"""Lists the API of the Python package, with a line for each name and each parameter."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path


def lines(package: Path) -> Iterator[str]:
    for file in [package / "__init__.py", *package.glob("[a-z]*.py")]:
        module = package.name if file.stem == "__init__" else f"{package.name}.{file.stem}"
        for name in public_names(file):
            yield from describe(f"{module}.{name}", *resolve(file, name))


@cache
def statements(file: Path) -> list[ast.stmt]:
    return ast.parse(file.read_text()).body


def name_of(statement: ast.AST) -> str:
    match statement:
        case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name) | ast.ClassDef(name=name):
            return name
        case ast.Assign(targets=[target]) | ast.AnnAssign(target=target) | ast.AugAssign(target=target):
            return ast.unparse(target)
    return ""


def is_public(name: str) -> bool:
    return name.isidentifier() and (not name.startswith("_") or name.endswith("__")) and name != "__slots__"


def public_names(file: Path) -> list[str]:
    lists = [statement for statement in statements(file) if name_of(statement) == "__all__"]
    declared = [str(node.value) for names in lists for node in ast.walk(names) if isinstance(node, ast.Constant)]
    return declared or list(filter(is_public, map(name_of, statements(file))))


def resolve(file: Path, name: str) -> tuple[Path, ast.stmt | None]:
    """Finds the definition of a name within the package."""
    for statement in reversed(statements(file)):
        if name_of(statement) == name:
            return file, statement
        if isinstance(statement, ast.ImportFrom) and statement.level and statement.module:
            for alias in statement.names:
                if (alias.asname or alias.name) == name:
                    return resolve(file.with_stem(statement.module), alias.name)
    return file, None


def describe(path: str, file: Path, definition: ast.stmt | None) -> Iterator[str]:
    yield path
    match definition:
        case ast.FunctionDef():
            yield from (f"def {path}: {fact}" for fact in parameters(definition.args))
        case ast.AsyncFunctionDef():
            yield from (f"async def {path}: {fact}" for fact in parameters(definition.args))
        case ast.AnnAssign(value=ast.expr() as default):
            yield f"{path} = {ast.unparse(default)}"
        case ast.ClassDef():
            for base in definition.bases:
                name = ast.unparse(base).split("[")[0]
                yield from describe(path, *resolve(file, name))
                if not name.startswith("_"):
                    yield f"{path} extends {name}"
            attributes = (name_of(node).partition(".") for node in ast.walk(definition))
            yield from (f"{path}.{name}" for owner, _, name in attributes if owner == "self" and is_public(name))
            for member in definition.body:
                if is_public(name_of(member)):
                    yield from describe(f"{path}.{name_of(member)}", file, member)


def parameters(arguments: ast.arguments) -> Iterator[str]:
    positional = arguments.posonlyargs + arguments.args
    defaults = [*[None] * (len(positional) - len(arguments.defaults)), *arguments.defaults, *arguments.kw_defaults]
    required = []
    for number, (parameter, default) in enumerate(zip(positional + arguments.kwonlyargs, defaults, strict=True)):
        name = f"{parameter.arg} at {number}" if parameter in positional else parameter.arg
        if default:
            yield f"{name} = {ast.unparse(default)}"
        else:
            required.append(name)
    yield f"requires {', '.join(required) or 'nothing'}"
    if arguments.vararg:
        yield "takes further arguments"
    if arguments.kwarg:
        yield "takes further keywords"
