"""The filter `sender_notice`: what senders must change, by the plans of nodes and balancers."""

from typing import Any, Dict, Iterator, List

Json = Dict[str, Any]

PLAIN = {"scheme": "http", "login": "", "certificate": False}


def sender_notice(plans: List[List[Json]]) -> List[str]:
    """Empty if all senders keep working."""
    nodes, balancers = plans
    old = entrances(nodes, "before")
    new = entrances(nodes, "after")
    old_fronts = through(entrances(balancers, "before"), old)
    new_fronts = through(entrances(balancers, "after"), new)

    lines = [
        *section("Senders to the balancers", old_fronts, new_fronts),
        *section("Senders to the nodes, and the scrape job tocsin,", old, new),
    ]
    if not lines:
        return []
    return ["SENDERS NEED NEW SETTINGS. Without them, their alerts do not arrive.", *lines]


def entrances(plans: List[Json], time: str) -> List[Json]:
    return [it for plan in plans if time == "after" or plan["is_running"] for it in plan[time]]


def through(fronts: List[Json], nodes: List[Json]) -> List[Json]:
    """A balancer passes the path and the login on to the nodes."""
    return [
        {**front, "prefix": node["prefix"], "login": front["login"] or node["login"]}
        for front in fronts
        for node in nodes or [{"prefix": "", "login": ""}]
    ]


def section(who: str, before: List[Json], after: List[Json]) -> Iterator[str]:
    if before:
        is_kept = all(any(admits(new, old) for new in after) for old in before)
    else:
        is_kept = any(admits(new, {**new, **PLAIN}) for new in after)

    for index, entrance in enumerate([] if is_kept else after):
        if entrance not in after[:index]:
            yield f"{who} need these settings for port {entrance['port']} in prometheus.yml:"
            yield from (f"    {line}" for line in settings(entrance))


def admits(new: Json, old: Json) -> bool:
    """Whether a sender with the settings for `old` gets through `new`."""
    return (
        all(new[key] == old[key] for key in ("port", "scheme", "prefix", "issuer"))
        and new["login"] in ("", old["login"])
        and (old["certificate"] or not new["certificate"])
    )


def settings(entrance: Json) -> Iterator[str]:
    yield f"scheme: {entrance['scheme']}"
    if entrance["scheme"] == "https":
        own = ", cert_file: FILE, key_file: FILE" if entrance["certificate"] else ""
        yield f"tls_config: {{ca_file: FILE{own}}}  # must trust the new certificates' CA"

    if entrance["login"] == "password":
        yield "basic_auth: {username: USER, password_file: FILE}"
    if entrance["login"] == "token":
        yield "authorization: {credentials_file: FILE}"
    if entrance["prefix"]:
        yield "path_prefix: THE_NODES_ROUTE_PREFIX"


class FilterModule:
    def filters(self) -> Json:
        return {"sender_notice": sender_notice}
