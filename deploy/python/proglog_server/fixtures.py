"""The fixtures for pytest: a server for one test, and one for the whole run."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from .server import DevServer, ServerError


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini("proglog_flags", "flags of `proglog dev` for proglog_server and proglog_session_server", type="args")


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "proglog_topics(*topics): topics for proglog_server to create, such as orders:6")
    config.addinivalue_line("markers", "proglog_flags(*flags): flags of `proglog dev` for proglog_server")


@pytest.fixture
def proglog_server(request: pytest.FixtureRequest) -> Iterator[DevServer]:
    """Runs `proglog dev` during a test. The marker `proglog_topics("orders:6")` creates topics first."""
    topics = [f"--topic={topic}" for marker in request.node.iter_markers("proglog_topics") for topic in marker.args]
    # The test's own marker comes last, so that it wins over those of its class and its module.
    markers = reversed(list(request.node.iter_markers("proglog_flags")))
    yield from _serve(request.config, *topics, *(flag for marker in markers for flag in marker.args))


@pytest.fixture(scope="session")
def proglog_session_server(pytestconfig: pytest.Config) -> Iterator[DevServer]:
    """Runs one `proglog dev` for all tests, with the flags of the setting `proglog_flags`."""
    yield from _serve(pytestconfig)


def _serve(config: pytest.Config, *flags: str) -> Iterator[DevServer]:
    try:
        with DevServer(*config.getini("proglog_flags"), *flags) as server:
            yield server
    except ServerError as error:
        raise pytest.fail.Exception(str(error), pytrace=False) from None
