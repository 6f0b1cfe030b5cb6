"""Provides the binary of a package without installing the package."""

from pathlib import Path

from ..module_utils.host import INSTALLED, Json, serve
from ..module_utils.package import program_of


def program(package: str) -> Json:
    return {"program": str(program_of(Path(package))), "is_installed": INSTALLED.exists()}


if __name__ == "__main__":
    serve(program, package={"type": "path", "required": True})
