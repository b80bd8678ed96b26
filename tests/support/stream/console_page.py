"""Drives the console's page in front of a job that indexes only when a test lets it."""

import json

from playwright.sync_api import expect

from tests.support.stream.command_line import CommandLine
from tests.support.stream.served import PATIENCE
from tests.support.waiting import wait_for


class Console:
    """A page, its job, and another client. It answers each question with the next of ``answers``."""

    def __init__(self, page, job, client):
        self.page, self.job, self.client = page, job, client
        self.answers, self.questions = [], []
        page.on("dialog", self._answer)

    def _answer(self, dialog):
        self.questions.append(dialog.message)
        (dialog.accept if self.answers and self.answers.pop(0) else dialog.dismiss)()

    def put(self, id_, text, **fields):
        self.client.subscribe(id_, text, **fields)
        self.job.catch_up()

    def fill(self, **fields):
        for name, text in fields.items():
            self.page.fill(f"#{name}", text)

    def search(self, box, text):
        self.page.fill(box, text)
        self.page.press(box, "Enter")

    def press(self, action, id_):
        self.search("#query", json.dumps(id_))
        self.page.get_by_role("button", name=f"{action} {id_.strip()}", exact=True).first.click()

    def settle(self, notice="#saved"):
        """Let the job index until a notice has the outcome, and return that."""
        outcome = self.page.locator(f"{notice}:is(.good, .warn, .bad):visible")
        wait_for(lambda: self.job.catch_up() or outcome.count(), PATIENCE)
        return outcome.inner_text()

    def save(self, *answers, **fields):
        self.answers += answers
        self.fill(**fields)
        self.page.click("#save")
        return self.settle()

    def notify(self, id_, count):
        event = {"topic": "t", "partition": 0, "offset": 0, "key": "the-key", "time": "2026-01-01T00:00:00.000Z"}
        values = [{"subscription": id_, "score": n, "rank": 1, "event": event, "labels": {}} for n in range(count)]
        records = [{"value": json.dumps(value)} for value in values]
        CommandLine(self.job.bootstrap).produce(self.job.topics.notifications, records)

    def watch(self, id_):
        self.search("#live-subscription", id_)
        expect(self.page.locator("#live-state")).to_contain_text("live")
