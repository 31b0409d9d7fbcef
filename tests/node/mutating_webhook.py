"""An admission webhook with the habits of real hosts. Usage: mutating_webhook.py DIRECTORY.

It writes its certificate to the directory, prints its clientConfig, and serves on loopback.
"""

import base64
import json
import ssl
import subprocess
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

# The node has no image from these registries. Like some mirrors, the first is replaced only at creation.
REGISTRIES = {"CREATE": ["once.test/", "always.test/"], "UPDATE": ["always.test/"]}
LOAD_BALANCER = {"/spec/loadBalancerClass": "example.com/cloud", "/spec/sessionAffinity": "ClientIP"}


def changes(request: dict[str, Any]) -> dict[str, object]:
    """Returns the new value for each path of the request's object."""
    spec, is_new = request["object"]["spec"], request["operation"] == "CREATE"
    if request["kind"]["kind"] == "Service":
        return dict(LOAD_BALANCER) if is_new and spec["type"] == "LoadBalancer" else {}
    found: dict[str, object] = {}
    image = spec["containers"][0]["image"]
    for registry in filter(image.startswith, REGISTRIES[request["operation"]]):
        found["/spec/containers/0/image"] = image.removeprefix(registry)
        if is_new:
            found["/spec/containers/0/resources/requests/cpu"] = "70m"
    return found


class Handler(BaseHTTPRequestHandler):
    """Answers AdmissionReviews."""

    def do_POST(self) -> None:
        """Admits one request with a patch."""
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        patch = json.dumps([{"op": "add", "path": path, "value": value} for path, value in changes(request).items()])
        encoded = base64.b64encode(patch.encode()).decode()
        review["response"] = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": encoded}
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


directory = Path(sys.argv[1])
REQUEST = "openssl req -x509 -newkey ed25519 -nodes -keyout key -out crt -subj /CN=hook"
EXTENSION = ["-addext", "subjectAltName=IP:127.0.0.1"]
subprocess.run(REQUEST.split() + EXTENSION, cwd=directory, check=True, capture_output=True)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(directory / "crt", directory / "key")
server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
bundle = base64.b64encode((directory / "crt").read_bytes()).decode()
print(json.dumps({"url": f"https://127.0.0.1:{server.server_port}/", "caBundle": bundle}), flush=True)
server.serve_forever()
