"""The examples in C and Rust with SQLite, and the tests of Java with the servers.

SPDX-License-Identifier: Apache-2.0
"""

import os
import subprocess

import pytest

from databases import PORTS
from harness.build_outputs import CHECKOUT, c_program

pytestmark = pytest.mark.part("databases")
EXAMPLES = CHECKOUT / "core" / "examples" / "outbox"


@pytest.mark.parametrize("language", ["C", "Rust"])
def test_an_example(tmp_path, language):
    if language == "C":
        command = c_program(CHECKOUT / "ffi/examples/outbox/orders.c", tmp_path, "-lsqlite3")
    else:
        command = [CHECKOUT / "target" / "outbox-example" / "debug" / "orders"]
    printed = subprocess.check_output([*command, tmp_path], text=True)
    assert printed == "relayed: 1\nmail for order 7\n"


@pytest.mark.parametrize("kind", PORTS, indirect=True)
def test_java(kind, database):
    url = f"jdbc:{kind}://127.0.0.1:{PORTS[kind]}/{database.name}?user=root"
    if kind == "mariadb":
        # Its driver demands TLS by default, and the server of the tests has none.
        url += "&sslMode=disable"
    command = [CHECKOUT / "java/run-tests.sh", "--offline", "-Dtest=OutboxTest"]
    subprocess.run(command, env={**os.environ, "CAIRNLOG_JDBC_URL": url}, check=True)
    assert database.run("SELECT COUNT(*) FROM cairnlog_outbox_store") == [(1,)]
