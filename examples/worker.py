"""A worker for the queue "mail" on the log "jobs", using only the standard library.

    python3 worker.py [URL...]

Each URL is an agent, by default https://127.0.0.1:8400. For https, ca.pem is read
from $CONFIG_DIR or ~/.proglog, or from the context that `proglog invite accept` has
created there. The worker authenticates with $PROGLOG_AUTH_TOKEN if it is set, and
otherwise with the client certificate beside ca.pem.

Copy this file and replace handle(). SIGTERM stops the worker after its current job.
It needs agents of version 0.3.0 or later.
"""

import base64
import glob
import http.client
import json
import logging
import os
import signal
import socket
import ssl
import sys
import threading
import time
import urllib.error
import urllib.request
import uuid

LOG, QUEUE = "jobs", "mail"
CERTIFICATE = "root-client"  # `proglog certs issue NAME` creates others.
LEASE_MS = 10_000  # If this worker vanishes, its job is retried after this time.
POLL_MS = 3_000  # An idle worker stops within this time.
TIMEOUT_S = 10
TRANSIENT_STATUSES = {408, 409, 429, 499, 500, 502, 503, 504}

logger = logging.getLogger("worker")


def handle(value, lease_lost):
    """Runs one job. An exception fails the attempt, and the queue retries the job.

    A job can run more than once. The event `lease_lost` is set when another worker may
    have the job: a long handler should check it and raise an exception.
    """
    print(value.decode(), flush=True)


class TransientError(Exception):
    """A failed request that may succeed later or at another agent."""


class PermanentError(Exception):
    """A failed request that a retry cannot fix."""


class Client:
    """Calls the Queues service as JSON over HTTP, and fails over between agents."""

    def __init__(self, urls):
        self.urls = [url.rstrip("/") for url in urls]
        self.headers = {"Content-Type": "application/json"}
        self.tls = None
        self.has_connected = False
        self.is_failing = False
        token = (os.environ.get("PROGLOG_AUTH_TOKEN") or os.environ.get("PROGLOG_TOKEN", "")).strip()
        if token:
            self.headers["Authorization"] = f"Bearer {token}"
        for url in urls:
            if not url.startswith(("http://", "https://")):
                raise PermanentError(f"{url} must start with https:// or http://")
        if any(url.startswith("https://") for url in urls):
            self.tls = create_tls_context(with_certificate=not token)

    def call(self, method, request, timeout_s):
        """Sends one request. After a transient error, the next uses another agent."""
        url = self.urls[0]
        try:
            response = self.post(f"{url}/proglog.v1.Queues/{method}", request, timeout_s)
        except TransientError as error:
            if not self.is_failing:
                logger.warning("%s; retrying", error)
            self.is_failing = True
            self.urls = self.urls[1:] + self.urls[:1]
            raise
        if self.is_failing:
            logger.info("connected to %s", url)
        self.has_connected, self.is_failing = True, False
        return response

    def post(self, url, body, timeout_s):
        request = urllib.request.Request(url, json.dumps(body).encode(), self.headers)
        try:
            try:
                response = urllib.request.urlopen(request, timeout=timeout_s, context=self.tls)
            except urllib.error.HTTPError as error:
                response = error
            with response:
                status, text = response.getcode(), response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            cause = error.reason if isinstance(error, urllib.error.URLError) else error
            if isinstance(cause, ssl.SSLCertVerificationError):
                raise PermanentError(f"{url}: {cause}") from error
            raise TransientError(f"{url}: {cause}") from error
        if status == 200:
            return json.loads(text)
        error_class = TransientError if status in TRANSIENT_STATUSES else PermanentError
        raise error_class(f"{url}: HTTP {status}: {parse_error_message(text)}")


def find_certificates():
    """Returns the directory of ca.pem, and the name of the client certificate in it."""
    directory = os.environ.get("PROGLOG_CONFIG_DIR") or os.environ.get("CONFIG_DIR")
    directory = directory or os.path.expanduser("~/.proglog")
    name = os.environ.get("PROGLOG_CONTEXT")
    contexts = glob.glob(f"{glob.escape(directory)}/contexts/{name or '*'}/ca.pem")
    if not contexts or (not name and os.path.exists(f"{directory}/ca.pem")):
        return directory, CERTIFICATE
    if len(contexts) > 1:
        raise PermanentError(f"{directory} has several contexts; set PROGLOG_CONTEXT")
    return os.path.dirname(contexts[0]), "client"


def create_tls_context(with_certificate):
    directory, certificate = find_certificates()
    try:
        context = ssl.create_default_context(cafile=f"{directory}/ca.pem")
        if with_certificate:
            prefix = f"{directory}/{certificate}"
            context.load_cert_chain(f"{prefix}.pem", f"{prefix}-key.pem")
        return context
    except OSError as error:
        message = f"cannot load the certificates in {directory}: {error}; set CONFIG_DIR"
        raise PermanentError(message) from error


def parse_error_message(body):
    try:
        return json.loads(body)["message"]
    except (ValueError, KeyError, TypeError):
        return body[:200]  # The error page of a proxy.


class Worker:
    """Takes one job at a time, and extends its lease while it runs."""

    def __init__(self, client):
        self.client = client
        self.name = f"{socket.gethostname()}-{uuid.uuid4().hex[:8]}"
        self.is_stopping = False

    def stop(self, *_):
        self.is_stopping = True

    def run(self):
        while not self.is_stopping:
            try:
                response = self.retry(self.take_jobs)
            except TransientError:
                if self.is_stopping:
                    return
                raise
            for job in response.get("jobs", []):
                self.process(job, int(response.get("leaseMs", LEASE_MS)) / 1000)

    def process(self, job, lease_s):
        # JSON omits fields that are 0 or empty.
        job_id = {field: job.get(field, 0) for field in ("offset", "attempt", "epoch")}
        if self.is_stopping:
            outcome = {"outcome": "OUTCOME_RELEASED"}
        else:
            value = base64.b64decode(job.get("record", {}).get("value", ""))
            outcome = self.run_handler(value, job_id, lease_s)
        response = self.retry(lambda: self.settle(results=[{**job_id, **outcome}]))
        if response.get("lost"):
            logger.warning("job %s was lost and may run again", job_id["offset"])

    def run_handler(self, value, job_id, lease_s):
        """Calls handle() and returns the job's outcome."""
        finished, lease_lost = threading.Event(), threading.Event()
        heartbeat = threading.Thread(
            target=self.extend_lease, args=(job_id, lease_s, finished, lease_lost)
        )
        heartbeat.start()
        try:
            handle(value, lease_lost)
            return {"outcome": "OUTCOME_DONE"}
        except Exception as error:
            if lease_lost.is_set():  # The job is not at fault, so do not count an attempt.
                return {"outcome": "OUTCOME_RELEASED"}
            logger.exception("job %s failed in attempt %s", job_id["offset"], job_id["attempt"])
            reason = f"{type(error).__name__}: {error}"[:200]
            # The agent rejects text with unpaired surrogates.
            reason = reason.encode(errors="replace").decode()
            return {"outcome": "OUTCOME_RETRY", "reason": reason}
        finally:
            finished.set()
            heartbeat.join()

    def extend_lease(self, job_id, lease_s, finished, lease_lost):
        """Extends the job's lease until the job is finished or lost."""
        expiry = time.monotonic() + lease_s
        delay_s = lease_s / 4
        while not finished.wait(delay_s):
            sent_at = time.monotonic()
            try:
                response = self.settle(holding=[job_id], timeout_s=lease_s / 4)
            except TransientError:
                delay_s = lease_s / 20
                if time.monotonic() + delay_s < expiry:
                    continue
                cause = "its lease expired"
            except PermanentError as error:
                cause = error
            else:
                if not response.get("lost"):
                    expiry, delay_s = sent_at + lease_s, lease_s / 4
                    continue
                cause = "the queue revoked it"
            logger.warning("lost job %s: %s", job_id["offset"], cause)
            lease_lost.set()
            return

    def take_jobs(self):
        request = {
            "options": {"log": LOG, "queue": QUEUE},
            "worker": self.name,
            "waitMs": POLL_MS,
            "leaseMs": LEASE_MS,
            "holding": {"jobs": []},
        }
        return self.client.call("TakeJobs", request, POLL_MS / 1000 + TIMEOUT_S)

    def settle(self, results=(), holding=(), timeout_s=TIMEOUT_S):
        """Reports `results`, and extends the leases of the jobs in `holding`."""
        request = {
            "log": LOG,
            "queue": QUEUE,
            "worker": self.name,
            "results": results,
            "holding": {"jobs": holding},
        }
        return self.client.call("SettleJobs", request, timeout_s)

    def retry(self, send):
        """Retries send() through an outage of any length.

        It gives up after TIMEOUT_S if the worker is stopping or has never connected.
        """
        deadline, delay_s = time.monotonic() + TIMEOUT_S, 0.1
        while True:
            try:
                return send()
            except TransientError:
                may_give_up = self.is_stopping or not self.client.has_connected
                if may_give_up and time.monotonic() > deadline:
                    raise
            time.sleep(delay_s)
            delay_s = min(delay_s * 2, 2)


def main():
    logging.basicConfig(level=logging.INFO, format="%(name)s: %(message)s")
    try:
        worker = Worker(Client(sys.argv[1:] or ["https://127.0.0.1:8400"]))
        signal.signal(signal.SIGTERM, worker.stop)
        signal.signal(signal.SIGINT, worker.stop)
        worker.run()
    except (PermanentError, TransientError) as error:
        sys.exit(f"worker: {error}")


if __name__ == "__main__":
    main()
