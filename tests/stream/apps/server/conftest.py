"""The browser, the job and the page of the console's tests."""

from contextlib import closing

import pytest

from tocsin import Client
lazy from tests.support.browser import chromium, signed_in_page
lazy from tests.support.stream.console_page import Console
lazy from tests.support.stream.indexing import Indexing
lazy from tests.support.stream.served import PATIENCE, served


@pytest.fixture(scope="module")
def browser():
    with chromium() as browser:
        yield browser


@pytest.fixture(scope="module")
def console_job(broker, tmp_path_factory):
    job = Indexing(broker.bootstrap_servers, tmp_path_factory.mktemp("console"), partitions=1)
    job.start()
    with Client(settings=job.settings) as client:  # the console asks about a field that no recent event has
        client.publish({"a": 1, "b": 1, "t": 1, "dep_delay": 50})
    yield job
    job.stop()


@pytest.fixture
def console(browser, console_job):
    job = console_job
    errors = []
    with served(job.settings) as api, Client(settings=job.settings) as client, closing(signed_in_page(browser)) as page:
        page.set_default_timeout(PATIENCE * 1000)
        page.on("pageerror", errors.append)
        page.goto(api.url)
        yield Console(page, job, client)
    assert errors == []
