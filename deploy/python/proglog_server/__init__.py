"""An empty server for Kafka's clients: the context manager `DevServer`, and fixtures for pytest."""

from importlib.util import find_spec

from .server import DevServer, Server, ServerError, program

__all__ = ["DevServer", "Server", "ServerError", "program"]

# This package is also a plugin of pytest, but `DevServer` has to work where pytest isn't installed.
if find_spec("pytest"):
    from .fixtures import proglog_server, proglog_session_server, pytest_addoption, pytest_configure

    __all__ += ["proglog_server", "proglog_session_server", "pytest_addoption", "pytest_configure"]
