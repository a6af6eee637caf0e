"""A cluster of three brokers for the tests of this directory."""

import json
import os
import subprocess
import urllib.request

import pytest


class Cluster:
    def __init__(self, told):
        self.bootstrap_servers = told["bootstrap_servers"]
        self.faults = told["faults"]

    def suffer(self, what):
        """Has the nodes suffer something, such as kill?node=2 (docs/guides/testing.md)."""
        urllib.request.urlopen(f"{self.faults}/{what}", data=b"").close()


@pytest.fixture(scope="session")
def kafka():
    troupe = subprocess.Popen(
        [os.environ.get("TROUPE", "troupe"), "dev", "--ports", "auto", "--print", "json",
         "--until-stdin-closes", "--topic", "orders:6"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    yield Cluster(json.loads(troupe.stdout.readline()))
    troupe.stdin.close()  # its end; it would also end if this process died
    troupe.wait()
