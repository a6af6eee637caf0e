"""Configures the `troupe` fixture. To install troupe-mq, see docs/guides/testing.md."""

import pytest


@pytest.fixture(scope="session")
def troupe_options():
    return {"topics": {"orders": 6}}
