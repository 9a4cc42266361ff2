# This program stores a user over HTTP, patches the user under a condition, and finds the user with a query.
import json
from urllib.error import HTTPError
from urllib.parse import quote
from urllib.request import Request, urlopen

API = "http://localhost:8080/api/v1"


def call(method, path, body=None, headers=None):
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json", **(headers or {})}
    try:
        with urlopen(Request(API + path, data, headers, method=method), timeout=30) as response:
            return json.load(response)
    except HTTPError as error:
        raise RuntimeError(error.read().decode()) from error


path = "/kv/" + quote("user:Ann Lee", safe="")
written = call("PUT", path, {"value": {"name": "Ann", "age": 30}})
call("PATCH", path, {"age": 31}, {
    "Content-Type": "application/merge-patch+json",
    "If-Match": f'"{written["revision"]}"',
})
page = call("POST", "/query", {"prefix": "user:", "filter": {"age": {"$gt": 30}}})
for item in page["items"]:
    print(item["key"], item["value"]["age"], item["revision"])
