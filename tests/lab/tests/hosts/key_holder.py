"""Asks a ricci for what it gives to other nodes, with nothing but the corosync key.

Arguments: the key file, the node to ask, and the member to pose as. Prints what the node has given.
"""

import hashlib
import hmac
import http.client
import json
import pathlib
import ssl
import sys

KEY = pathlib.Path(sys.argv[1]).read_bytes()


def post(topic, path, body):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection(
        sys.argv[2], 11111, context=context, timeout=60
    )
    connection.connect()
    certificate = hashlib.sha256(
        connection.sock.getpeercert(binary_form=True)
    ).hexdigest()
    secret = hmac.digest(bytes(32), KEY, "sha256")
    block = hmac.digest(secret, f"{topic} question{certificate}\x01".encode(), "sha256")
    body["proof"] = hashlib.sha256(block).hexdigest()
    connection.request(
        "POST", path, json.dumps(body), {"content-type": "application/json"}
    )
    response = connection.getresponse()
    assert response.status != http.HTTPStatus.FORBIDDEN, "the proof of the key is wrong"
    return json.load(response)


offer = {
    "from": sys.argv[3],
    "service": "service:web",
    "question": {"offer": {"known": None}},
}
images = post("images", "/v1/applications/images", {"tags": ["none"]})
given = {
    "files": "Ok" in post("files", "/v1/files/peer", offer),
    "images": "has confirmed the request" not in json.dumps(images),
    "bundle": "part" in post("bundle", "/v1/bundle/peer", {"period": {"since_us": 0}}),
    "facts": not post("diagnosis", "/v1/diagnosis/facts", {})["facts"].get(
        "is_partial"
    ),
}
print([name for name, is_given in given.items() if is_given])
