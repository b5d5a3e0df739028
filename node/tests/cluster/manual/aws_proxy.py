"""Passes the hosts' requests to moto on this host's loopback interface, with faults.

The file /run/shared/fault-ADDRESS names the fault of the host with that address: an error code to answer with, `drop` to
close the connection, `read-only` to refuse changes, or `hold` to delay changes until the file says something else.
"""

import http.client
import http.server
import pathlib
import time

STATUS = {"RequestLimitExceeded": 503, "InternalError": 500, "UnauthorizedOperation": 403}


class Proxy(http.server.BaseHTTPRequestHandler):
    def fault(self):
        try:
            return pathlib.Path(f"/run/shared/fault-{self.client_address[0]}").read_text().strip()
        except FileNotFoundError:
            return ""

    def note(self, what):
        print(self.client_address[0], self.action, what, flush=True)

    def do_POST(self):
        request = self.rfile.read(int(self.headers["Content-Length"]))
        self.action = request.decode().split("&")[0].removeprefix("Action=")
        fault = self.fault()
        if fault == "drop":
            return
        if fault == "hold" and not self.action.startswith("Describe"):
            self.note("held")
            while self.fault() == "hold":
                time.sleep(0.01)
        if fault == "read-only" and not self.action.startswith("Describe"):
            fault = "UnauthorizedOperation"
        if fault in STATUS:
            error = f"<Error><Code>{fault}</Code><Message>injected</Message></Error>"
            status, body = STATUS[fault], f"<Response><Errors>{error}</Errors></Response>".encode()
        else:
            moto = http.client.HTTPConnection("127.0.0.1", 5000)
            moto.request("POST", "/", request, {**self.headers, "Host": "127.0.0.1:5000"})
            response = moto.getresponse()
            status, body = response.status, response.read()
        self.note(f"{status} {time.monotonic()}")
        try:
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        except ConnectionError:
            pass


http.server.ThreadingHTTPServer(("10.0.0.4", 8000), Proxy).serve_forever()
