"""Keys, the rights of a user, and TLS.

SPDX-License-Identifier: Apache-2.0
"""

import re
import socket
import sqlite3
import ssl
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from functools import partial

import pytest

import cairnlog
from cluster_jobs import take, texts
from harness.build_outputs import CHECKOUT
from rocketmq.stock_broker import BROKER_RELEASES
from servers import LIST_VALUES, SHORT_LIVED, UPDATE_BROKER, Cluster, wait_for

CREATE_USER, CREATE_ACL = 3001, 3006
ADMIN = "ada", "pears"
RETRY_RECORD = "CAIRNLOG_RETRIES_senders"
AUTHENTICATION = {
    "authenticationEnabled": "true",
    "authenticationMetadataProvider": "org.apache.rocketmq.auth.authentication.provider"
    ".LocalAuthenticationMetadataProvider",
    "initAuthenticationUser": '{"username":"ada","password":"pears"}',
}
AUTHORIZATION = {
    "authorizationEnabled": "true",
    "authorizationMetadataProvider": "org.apache.rocketmq.auth.authorization.provider"
    ".LocalAuthorizationMetadataProvider",
}


def test_access_keys(tmp_path, monkeypatch):
    with Cluster(tmp_path, "533") as cluster:
        cluster.add_broker("a", **AUTHENTICATION)
        cluster.wait_until_started()
        for keys in ({}, {"access_key": "ada", "secret_key": "plums"}):
            with cluster.open(**keys) as store, pytest.raises(cairnlog.Error) as refused:
                store.append("t", "job")
            assert refused.value.status == cairnlog.Status.PERMISSION_DENIED
            assert "plums" not in str(refused.value)
        monkeypatch.setenv("ROCKETMQ_SECRET_KEY", "pears")
        with cluster.open(access_key="ada", preset="jobs") as store:
            store.append("t", "job", properties={"colour": "gr\u00fcn"})
            with store.consumer("g", "t") as consumer:
                [job] = take(consumer, 1)
                assert job.acknowledge()
                consumer.commit()


def rights_in_the_manual():
    """The policies for each purpose, with the names of this test."""
    rows = re.findall(
        r"^\| ([^|`]+) \| (`(?:Topic|Group|Cluster):.*) \|$",
        (CHECKOUT / "docs/reference/cluster.md").read_text(),
        re.MULTILINE,
    )
    names = {"TOPIC": "mails", "GROUP": "senders", "CLUSTER": "DefaultCluster"}

    def policy(part):
        resources = re.sub("|".join(names), lambda found: names[found[0]], part)
        actions = re.findall(r"Pub|Sub|Get|Create", part.rpartition("`")[2])
        resources = re.findall(r"`(.+?)`", resources)
        return {"resources": resources, "actions": actions}

    return {purpose: [*map(policy, parts.split(";"))] for purpose, parts in rows}


def add_user(broker, name, policies):
    user = {"username": name, "password": "plums", "userType": "Normal"}
    assert broker.ask(CREATE_USER, user, ADMIN, username=name)
    actions = {}
    for policy in policies:
        for resource in policy["resources"]:
            actions.setdefault(resource, set()).update(policy["actions"])
    entries = [
        {"resource": resource, "actions": sorted(own), "decision": "Allow"}
        for resource, own in actions.items()
    ]
    acl = {"subject": f"User:{name}", "policies": [{"entries": entries}]}
    assert not entries or broker.ask(CREATE_ACL, acl, ADMIN, subject=acl["subject"])


@pytest.mark.parametrize("release", BROKER_RELEASES)
def test_the_rights_that_the_manual_lists_are_enough(release, tmp_path, caplog):
    rights = rights_in_the_manual()
    with Cluster(tmp_path, release) as cluster:
        settings = {**AUTHENTICATION, **AUTHORIZATION, "autoCreateSubscriptionGroup": "false"}
        broker = cluster.add_broker("a", brokerRole="SYNC_MASTER", **settings)
        cluster.wait_for_masters(1)

        def user(*purposes):
            name = (
                f"user{len(purposes)}{purposes[-1][:4]}".replace(" ", "") if purposes else "guest"
            )
            add_user(broker, name, [policy for one in purposes for policy in rights[one]])
            return cluster.open(access_key=name, secret_key="plums", preset="jobs")

        with user("append", "create a topic") as store:
            store.create_topic("mails", 1)
        with user("append") as store:
            store.append("mails", "job")
        with user() as store, pytest.raises(cairnlog.Error) as refused:
            store.consumer("senders", "mails")
        assert refused.value.status == cairnlog.Status.PERMISSION_DENIED
        # With a second topic in the group, a retry needs a queue of its own.
        with cluster.open(access_key=ADMIN[0], secret_key=ADMIN[1]) as store:
            store.consumer("senders", "videos").close()
            wait_for(lambda: cluster.names[0].ask(LIST_VALUES, namespace=RETRY_RECORD))
        with user("consume") as store, store.consumer("senders", "mails") as consumer:
            assert take(consumer, 1)[0].retry_later(delay=1)
            [retry] = take(consumer, 1)
            assert retry.message.queue_id == 1 and retry.give_up()
            consumer.commit()
        with user("append", "series") as store:
            store.every("1s", "mails", "run", key="tick")
        with user("append", "consume", "series") as store:
            consumer = store.consumer("senders", "mails", max_in_flight=9)
            assert texts(take(consumer, 3)) == ["run"] * 3
        with user("append", "series", "cancel") as store:
            store.append("mails", "later", delay=600, keys=["tick"])
            assert store.cancel("mails", "tick") == 2
        with user("append", "series", "cancel", "large keys") as store:
            store.append_many([cairnlog.Message("mails", "x", keys=["all"], delay=86_400)] * 300)
            assert store.cancel("mails", "all") == 300
        with user("append", "flush") as store:
            store.append("mails", "synced")
            store.flush()
        with user("consume", "read and count") as store:
            assert store.read("mails", 0, 0, max_messages=1)[0].text() == "job"
            assert store.backlog("senders", "mails").dead == 1
        with user("outbox") as store:
            connect = partial(sqlite3.connect, tmp_path / "shop.db", timeout=60)
            outbox = cairnlog.Outbox(store, connect)
            outbox.create_tables()
            with closing(connect()) as connection, connection:
                outbox.append(connection, "mails", "relayed")
            assert broker.ask(UPDATE_BROKER, "inSyncReplicas=2", ADMIN)
            with outbox:
                wait_for(lambda: "rows stay in their outbox" in caplog.text)
                assert "until a slave has their jobs" in caplog.text
                assert broker.ask(UPDATE_BROKER, "inSyncReplicas=1", ADMIN)
                wait_for(lambda: outbox.metrics().waiting == 0)


def test_an_outbox_of_a_user_with_few_rights(tmp_path):
    rights = rights_in_the_manual()
    connect = partial(sqlite3.connect, tmp_path / "shop.db", timeout=60)
    with Cluster(tmp_path, "550") as cluster:
        settings = {**AUTHENTICATION, **AUTHORIZATION, "flushCommitLogThoroughInterval": 500}
        broker = cluster.add_broker("a", **settings)
        cluster.wait_for_masters(1)

        def user(name, *actions):
            on_topics = {"resources": ["Topic:*"], "actions": ["Pub", "Get", *actions]}
            add_user(broker, name, [*rights["outbox"], on_topics])
            return cluster.open(access_key=name, secret_key="plums", preset="jobs")

        def commit(outbox, topic, count):
            with closing(connect()) as connection, connection:
                for number in range(count):
                    outbox.append(connection, topic, str(number))

        with user("operator", "Create") as operator, user("shop") as store:
            operator.create_topic("mails", 1)
            outbox = cairnlog.Outbox(store, connect)
            outbox.create_tables()
            commit(outbox, "audits", 600)
            commit(outbox, "mails", 10)
            with pytest.raises(cairnlog.Error) as refused:
                outbox.relay()
            assert refused.value.status == cairnlog.Status.PERMISSION_DENIED
            assert outbox.metrics().waiting == 600
            with outbox:
                commit(outbox, "mails", 10)
                wait_for(lambda: outbox.metrics().waiting == 600)
                operator.create_topic("audits", 1)
                wait_for(lambda: outbox.metrics().waiting == 0)
            with cluster.open(access_key=ADMIN[0], secret_key=ADMIN[1]) as admin:
                audits = [message.text() for message in admin.tail("audits", 0, timeout=1)]
                assert audits == [str(number) for number in range(600)]
                topics = [f"tenant-{number}" for number in range(20)]
                inserting = cairnlog.Outbox(operator, connect)
                for topic in topics:
                    commit(inserting, topic, 1)
                    operator.create_topic(topic, priorities=3)
                operator.close()
                for topic in topics:
                    assert admin.append(topic, "urgent", priority=2).queue_id == 2


def certificate(folder, name, *extensions, signed_by=None):
    words = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}"]
    words += ["-keyout", f"{name}.key", "-out", f"{name}.pem"]
    if signed_by:
        words += ["-CA", f"{signed_by}.pem", "-CAkey", f"{signed_by}.key"]
        extensions = ("basicConstraints=CA:FALSE", *extensions)
    words += [word for extension in extensions for word in ("-addext", extension)]
    subprocess.run(words, cwd=folder, check=True, capture_output=True)


@pytest.mark.parametrize("release", BROKER_RELEASES)
def test_servers_that_enforce_tls(release, tmp_path):
    for name in ("authority", "other"):
        certificate(tmp_path, name)
    certificate(tmp_path, "server", "subjectAltName=IP:127.0.0.1,DNS:mq", signed_by="authority")
    certificate(tmp_path, "client", signed_by="authority")
    settings = {
        "server.mode": "enforcing",
        "test.mode.enable": "false",
        "server.keyPath": tmp_path / "server.key",
        "server.certPath": tmp_path / "server.pem",
        "server.trustCertPath": tmp_path / "authority.pem",
        "server.authClient": "true",
        "server.need.client.auth": "require",
        "enable": "true",
        "client.keyPath": tmp_path / "client.key",
        "client.certPath": tmp_path / "client.pem",
    }
    options = (*SHORT_LIVED, *(f"-Dtls.{name}={value}" for name, value in settings.items()))
    own = f"tls=true&tls_cert_file={tmp_path}/client.pem&tls_key_file={tmp_path}/client.key"
    trusting = f"{own}&tls_ca_file={tmp_path}/authority.pem"
    with Cluster(tmp_path / "cluster", release, java_options=options) as cluster:
        cluster.add_broker("a")
        cluster.wait_until_started()

        def open_with(query):
            return cairnlog.Store.open(f"{cluster.address}?{query}", cluster_timeout_ms=60_000)

        large = bytes(range(256)) * 8000
        for query in (trusting, f"{trusting}&tls_server_name=mq", f"{own}&tls_verify=false"):
            with open_with(f"{query}&preset=jobs") as store, store.consumer("g", "t") as consumer:
                futures = [store.append_async("t", body) for body in (b"small", large) * 3]
                for future, body in zip(futures, (b"small", large) * 3, strict=True):
                    [job] = take(consumer, 1)
                    assert future.result() and job.message.content() == body and job.acknowledge()
        with pytest.raises(cairnlog.BusyError, match="did not answer"):
            open_with("")
        assert "tls_ca_file" in denial(cluster.address, f"{own}&tls_ca_file={tmp_path}/other.pem")
        # If the server resets the connection first, the client does not learn why.
        anonymous = f"tls=true&tls_ca_file={tmp_path}/authority.pem"
        assert "tls_cert_file" in wait_for(lambda: denial(cluster.address, anonymous))


def denial(address, query):
    """The text of the error, if opening fails because of a certificate."""
    with pytest.raises(cairnlog.Error) as refused:
        cairnlog.Store.open(f"{address}?{query}")
    return str(refused.value) if refused.value.status == cairnlog.Status.PERMISSION_DENIED else ""


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    folder = tmp_path_factory.mktemp("certificates")
    certificate(folder, "authority")
    certificate(folder, "elsewhere", "subjectAltName=DNS:mq")
    for name in ("own", "expired", "signed-expired"):
        certificate(folder, name, "subjectAltName=IP:127.0.0.1")
    certificate(folder, "signed", "subjectAltName=IP:127.0.0.1", signed_by="authority")
    (folder / "leaf").write_text("basicConstraints=CA:FALSE")
    by_authority = "-CA authority.pem -CAkey authority.key"
    for command in (
        "x509 -in expired.pem -signkey expired.key -days 0 -out expired.pem",
        f"x509 -in signed-expired.pem {by_authority} -days 0 -extfile leaf -out signed-expired.pem",
        # RocketMQ's guide gives a certificate no extensions.
        "req -newkey rsa:2048 -nodes -subj /CN=127.0.0.1 -keyout guide.key -out guide.csr",
        f"x509 -req -in guide.csr {by_authority} -out guide.pem",
    ):
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True, capture_output=True)
    time.sleep(2)
    return folder


@pytest.mark.parametrize(
    ("shown", "trusted", "advice"),
    [
        ("own", "own", ""),
        ("signed", "signed", ""),
        ("signed", "authority", ""),
        ("own", "authority", "into tls_ca_file"),
        ("signed", "own", "into tls_ca_file"),
        ("expired", "expired", "renew"),
        ("signed-expired", "signed-expired", "renew"),
        ("elsewhere", "elsewhere", "set tls_server_name"),
        ("authority", "authority", "has no subjectAltName"),
        ("guide", "authority", "has no subjectAltName"),
    ],
)
def test_which_certificates_are_accepted(certificates, shown, trusted, advice):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificates / f"{shown}.pem", certificates / f"{shown}.key")

    def first_request():
        with suppress(OSError), context.wrap_socket(server.accept()[0], server_side=True) as line:
            return line.recv(100)

    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as threads:
        request = threads.submit(first_request)
        address = f"rocketmq://127.0.0.1:{server.getsockname()[1]}"
        assert advice in denial(address, f"tls=true&tls_ca_file={certificates}/{trusted}.pem")
    assert bool(request.result()) == (not advice)
