"""Provides a three-node cluster as a pytest fixture."""

import json
import os
import subprocess
import urllib.request

import pytest


class Cluster:
    def __init__(self, info):
        self.bootstrap_servers = info["bootstrap_servers"]
        self.faults = info["faults"]

    def inject_fault(self, action):
        """Injects a fault, such as kill?node=2 (docs/guides/testing.md)."""
        urllib.request.urlopen(f"{self.faults}/{action}", data=b"").close()


@pytest.fixture(scope="session")
def kafka():
    troupe = subprocess.Popen(
        [os.environ.get("TROUPE", "troupe"), "dev", "--ports", "auto", "--print", "json",
         "--until-stdin-closes", "--topic", "orders:6"],
        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    yield Cluster(json.loads(troupe.stdout.readline()))
    troupe.stdin.close()  # the cluster stops when stdin closes, even if this process crashes
    troupe.wait()
