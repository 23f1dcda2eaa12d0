"""A worker for the topic "mail", using only the standard library.

    python3 worker.py [URL...]

Each URL is an agent, by default https://127.0.0.1:8400. For https, ca.pem is read
from $CONFIG_DIR or ~/.proglog, or from the context that `proglog invite accept` has
created there. The worker authenticates with $PROGLOG_AUTH_TOKEN if it is set, and
otherwise with the client certificate beside ca.pem.

Copy this file and replace handle(). SIGTERM stops the worker after its current job.
It needs a topic with one partition.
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
import traceback
import urllib.error
import urllib.request
import uuid

QUEUE = {"log": "mail", "queue": "workers"}
WORKER = f"{socket.gethostname()}-{uuid.uuid4().hex[:8]}"
LEASE_MS = 10_000  # If this worker vanishes, its job is retried after this time.
POLL_MS = 3_000  # An idle worker stops within this time.
TIMEOUT_S = 10
PARTITION_CHECK_S = 10
TRANSIENT_STATUSES = {408, 409, 429, 499, 500, 502, 503, 504}

logger = logging.getLogger("worker")
stopping = threading.Event()


def handle(job_id, data, lease_lost):
    """Runs one job and returns its result. After an exception, the queue retries the job.

    A job can run more than once. The event `lease_lost` is set when another worker may
    have the job: a long handler should check it and raise an exception.
    """
    print(job_id, data, flush=True)
    return {"printed": data}


class TransientError(Exception):
    """A failed request that may succeed later or at another agent."""


class PermanentError(Exception):
    """A failed request that a retry cannot fix."""


class Client:
    """Calls the Queues service as JSON over HTTP, and fails over between agents."""

    def __init__(self, urls):
        if not all(url.startswith(("http://", "https://")) for url in urls):
            raise PermanentError("each URL must start with https:// or http://")
        self.urls = [url.rstrip("/") for url in urls]
        self.headers = {"Content-Type": "application/json"}
        token = (os.getenv("PROGLOG_AUTH_TOKEN") or os.getenv("PROGLOG_TOKEN", "")).strip()
        if token:
            self.headers["Authorization"] = f"Bearer {token}"
        uses_tls = any(url.startswith("https://") for url in urls)
        self.tls = create_tls_context(with_certificate=not token) if uses_tls else None

    def call(self, method, body, timeout_s=TIMEOUT_S):
        """Sends one request. After a transient error, the next uses another agent."""
        url = f"{self.urls[0]}/proglog.v1.Queues/{method}"
        request = urllib.request.Request(url, json.dumps(body).encode(), self.headers)
        try:
            with urllib.request.urlopen(request, timeout=timeout_s, context=self.tls) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            cause = f"HTTP {error.code}"
            if error.code not in TRANSIENT_STATUSES:
                raise PermanentError(f"{url}: {cause}: {error.read(500)}") from error
        except (OSError, http.client.HTTPException) as error:
            cause = getattr(error, "reason", error)
            if isinstance(cause, ssl.SSLCertVerificationError):
                raise PermanentError(f"{url}: {cause}") from error
        logger.warning("%s: %s; retrying", url, cause)
        self.urls = self.urls[1:] + self.urls[:1]
        raise TransientError(f"{url}: {cause}")

    def retry(self, method, body, wait_s=0):
        """Repeats a call through an outage, but only for TIMEOUT_S once the worker stops."""
        deadline, delay_s = time.monotonic() + TIMEOUT_S, 0.1
        while True:
            try:
                return self.call(method, body, wait_s + TIMEOUT_S)
            except TransientError:
                if stopping.is_set() and time.monotonic() > deadline:
                    raise
            time.sleep(delay_s)
            delay_s = min(delay_s * 2, 2)


def create_tls_context(with_certificate):
    directory = os.getenv("PROGLOG_CONFIG_DIR") or os.getenv("CONFIG_DIR")
    directory, certificate = directory or os.path.expanduser("~/.proglog"), "root-client"
    name = os.getenv("PROGLOG_CONTEXT")
    contexts = glob.glob(f"{glob.escape(directory)}/contexts/{name or '*'}/ca.pem")
    if contexts and (name or not os.path.exists(f"{directory}/ca.pem")):
        if len(contexts) > 1:
            raise PermanentError(f"{directory} has several contexts; set PROGLOG_CONTEXT")
        directory, certificate = os.path.dirname(contexts[0]), "client"
    try:
        context = ssl.create_default_context(cafile=f"{directory}/ca.pem")
        if with_certificate:
            prefix = f"{directory}/{certificate}"
            context.load_cert_chain(f"{prefix}.pem", f"{prefix}-key.pem")
        return context
    except OSError as error:
        message = f"cannot load the certificates in {directory}: {error}; set CONFIG_DIR"
        raise PermanentError(message) from error


def open_queue(client):
    """Creates the topic and the queue if necessary, and returns the number of partitions."""
    return client.retry("PutQueue", {"options": QUEUE, "isTopic": True}).get("partitions")


def work(client):
    """Opens the queue, and runs one job at a time."""
    if open_queue(client) != 1:
        raise PermanentError("it needs a topic with one partition")
    take = {"options": QUEUE, "worker": WORKER, "waitMs": POLL_MS, "leaseMs": LEASE_MS}
    checked_at = time.monotonic()
    while not stopping.is_set():
        response = client.retry("TakeJobs", {**take, "holding": {}}, POLL_MS / 1000)
        for job in response.get("jobs", []):
            # JSON omits fields that are 0 or empty.
            fields = ("offset", "attempt", "epoch", "appendTimeMs")
            claim = {field: job.get(field, 0) for field in fields}
            outcome = {"outcome": "OUTCOME_RELEASED"}
            if not stopping.is_set():
                outcome = run(client, job.get("record", {}), claim, response["leaseMs"] / 1000)
            settle = {**QUEUE, "worker": WORKER, "results": [{**claim, **outcome}], "holding": {}}
            if client.retry("SettleJobs", settle).get("lost"):
                logger.warning("job %s was lost and may run again", claim["offset"])
        if time.monotonic() - checked_at > PARTITION_CHECK_S:
            checked_at = time.monotonic()
            if open_queue(client) != 1:
                logger.error("the topic has grown, and this worker serves only partition 0")


def run(client, record, claim, lease_s):
    """Calls handle() while a thread extends the lease, and returns the job's outcome."""
    finished, lost = threading.Event(), threading.Event()
    heartbeat = threading.Thread(target=extend_lease, args=(client, claim, lease_s, finished, lost))
    heartbeat.start()
    try:
        headers = {header.get("name"): header.get("value", "") for header in record.get("headers", [])}
        job_id = base64.b64decode(headers.get("proglog-job-id", "")).decode()
        data = json.loads(base64.b64decode(record.get("value", "")) or "null")
        result = json.dumps(handle(job_id, data, lost), allow_nan=False).encode()
        if len(result) > 256 * 1024:
            return {"outcome": "OUTCOME_DEAD", "reason": "the result exceeds 256 KiB"}
        return {"outcome": "OUTCOME_DONE", "result": base64.b64encode(result).decode()}
    except Exception as error:
        if lost.is_set():  # The job is not at fault, so do not count an attempt.
            return {"outcome": "OUTCOME_RELEASED"}
        logger.exception("job %s failed in attempt %s", claim["offset"], claim["attempt"])
        # The agent rejects text with unpaired surrogates.
        stack = traceback.format_exc()[-4000:].encode(errors="replace").decode()
        return {"outcome": "OUTCOME_RETRY", "reason": ascii(error)[:200], "stack": stack}
    finally:
        finished.set()
        heartbeat.join()


def extend_lease(client, claim, lease_s, finished, lost):
    """Extends the job's lease until the job is finished or lost."""
    request = {**QUEUE, "worker": WORKER, "holding": {"jobs": [claim]}}
    expiry, delay_s, cause = time.monotonic() + lease_s, lease_s / 4, None
    while cause is None:
        if finished.wait(delay_s):
            return
        sent_at = time.monotonic()
        try:
            if client.call("SettleJobs", request, lease_s / 4).get("lost"):
                cause = "the queue revoked it"
            expiry, delay_s = sent_at + lease_s, lease_s / 4
        except TransientError:
            delay_s = lease_s / 20
            if time.monotonic() + delay_s >= expiry:
                cause = "its lease expired"
        except PermanentError as error:
            cause = error
    logger.warning("lost job %s: %s", claim["offset"], cause)
    lost.set()


def main():
    logging.basicConfig(level=logging.INFO, format="%(name)s: %(message)s")
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, lambda *_: stopping.set())
    try:
        work(Client(sys.argv[1:] or ["https://127.0.0.1:8400"]))
    except (PermanentError, TransientError) as error:
        sys.exit(f"worker: {error}")


if __name__ == "__main__":
    main()
