"""Schemathesis hooks: values for the scalars of the GraphQL schema, and its check for server errors."""

import schemathesis
from hypothesis import strategies as st
from schemathesis.graphql import nodes

ADDRESS = "pyr1yp6gl3gvq926l99epjjsrnjlna34ycxtnus0jk"


def strings(*likely):
    return st.one_of(*likely, st.text()).map(nodes.String)


schemathesis.graphql.scalar("BigInt", strings(st.integers(0, 9).map(str), st.integers(0, 2**65).map(str)))
schemathesis.graphql.scalar("Address", strings(st.just(ADDRESS)))
schemathesis.graphql.scalar("Hex", strings(st.binary(min_size=32, max_size=32).map(bytes.hex), st.binary().map(bytes.hex)))
schemathesis.graphql.scalar("JSON", strings(st.just("chain")))


@schemathesis.check
def no_internal_error(ctx, response, case):
    """The built-in check takes each GraphQL error for a server error, also that for an invalid address."""
    assert response.status_code < 500, f"HTTP status {response.status_code}"
    for error in response.json().get("errors", []):
        extensions = error.get("extensions", {})
        is_internal = extensions.get("reason") in ("internal", "stopping") or extensions.get("sqlstate", "").startswith("XX")
        assert not is_internal, error["message"]
