"""Runs `ostler` among the files of its image against an HTTPS server on loopback: test_https.py UNPACKED-IMAGE"""

import http.server
import os
import shutil
import ssl
import subprocess
import sys
import threading
from pathlib import Path

CONFIGURATION = """
workloads:
  queries:
    kind: polars
    rest: {listen: "127.0.0.1:4001"}
    ready: {probe: running}
    pools: {worker: {provider: cloud, max: 1, template: {auto_scaling_group: workers}}}
providers:
  cloud: {type: aws, region: eu-central-1, endpoint: "https://127.0.0.1:PORT"}
"""


class Refuses(http.server.BaseHTTPRequestHandler):
    calls = 0

    def do_POST(self):
        Refuses.calls += 1
        self.rfile.read(int(self.headers["content-length"]))
        self.send_error(403)

    def log_message(self, *_):
        pass


def serve(folder):
    """Returns the port, and the server's certificate, which no authority has signed."""
    key, certificate = folder / "key.pem", folder / "certificate.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=test"
    extensions = "-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE"
    command = [*request.split(), *extensions.split(), "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    server = http.server.HTTPServer(("127.0.0.1", 0), Refuses)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.server_port, certificate.read_text()


def check_live(image):
    chroot = [shutil.which("unshare"), "--map-root-user", f"--root={image}"]
    environment = {"HOME": "/tmp", "AWS_ACCESS_KEY_ID": "made-up", "AWS_SECRET_ACCESS_KEY": "made-up"}
    command = [*chroot, "/usr/local/bin/ostler", "check", "--live", "/tmp/ostler.yaml"]
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout


def main(image):
    port, certificate = serve(image / "tmp")
    (image / "tmp/ostler.yaml").write_text(CONFIGURATION.replace("PORT", str(port)))
    authorities = image / "etc/ssl/certs/ca-certificates.crt"
    public = authorities.read_text()
    assert public.count("BEGIN CERTIFICATE") > 100, "the image lacks the public authorities"

    output = check_live(image)
    assert "UnknownIssuer" in output and Refuses.calls == 0, output

    # This shows that the program reads that very file.
    authorities.write_text(public + certificate)
    output = check_live(image)
    assert Refuses.calls > 0, output


if __name__ == "__main__":
    main(Path(os.path.abspath(sys.argv[1])))
