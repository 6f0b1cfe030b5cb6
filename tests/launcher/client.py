"""Single HTTP requests."""
import http.client
import json
from contextlib import closing
from typing import NamedTuple


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    text: str


def request(address: Address, method: str, path: str, body: object = None,
            timeout: float = 10) -> Response:
    """Sends `body` as JSON. Raises OSError if no complete response arrives."""
    data = None if body is None else json.dumps(body)
    with closing(http.client.HTTPConnection(*address, timeout=timeout)) as connection:
        try:
            connection.request(method, path, data, {"content-type": "application/json"})
            response = connection.getresponse()
            return Response(response.status, response.headers, response.read().decode())
        except http.client.HTTPException as error:
            raise OSError(f"incomplete response: {error!r}") from error


def get(address: Address, path: str) -> str | None:
    """The body of a prompt response with status 200."""
    try:
        response = request(address, "GET", path, timeout=2)
    except OSError:
        return None
    return response.text if response.status == 200 else None
