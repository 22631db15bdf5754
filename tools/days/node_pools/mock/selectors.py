"""The label and field selectors of lists and watches."""

import re
from dataclasses import dataclass
from typing import Any, NamedTuple

from api import Json

# A comma inside of parentheses separates values, not terms.
TERM = re.compile(r"(?:[^,(]|\([^)]*\))+")
COMPARISON = re.compile(r"([\w./-]+)\s*(==?|!=)\s*([\w./-]*)")
MEMBERSHIP = re.compile(r"([\w./-]+)\s+(in|notin)\s*\((.*)\)")
EXISTENCE = re.compile(r"(!?)\s*([\w./-]+)")


class Term(NamedTuple):
    key: str
    # None stands for any value.
    values: frozenset[str] | None
    is_negated: bool

    def allows(self, value: str | None) -> bool:
        is_match = value is not None if self.values is None else value in self.values
        return is_match != self.is_negated


def parse_term(text: str) -> Term:
    if match := COMPARISON.fullmatch(text):
        return Term(match[1], frozenset([match[3]]), is_negated=match[2] == "!=")
    if match := MEMBERSHIP.fullmatch(text):
        values = frozenset(value.strip() for value in match[3].split(","))
        return Term(match[1], values, is_negated=match[2] == "notin")
    if match := EXISTENCE.fullmatch(text):
        return Term(match[2], None, is_negated=bool(match[1]))
    raise ValueError(f"invalid selector: {text}")


def field_value(manifest: Json, path: str) -> str:
    """The value at a path such as `spec.nodeName`. A missing field is empty."""
    value: Any = manifest
    for key in path.split("."):
        value = value.get(key) or {}
    return str(value or "")


@dataclass(frozen=True)
class Selector:
    namespace: str
    labels: list[Term]
    fields: list[Term]

    @classmethod
    def parse(cls, namespace: str, query: dict[str, str]) -> Selector:
        labels = [parse_term(text.strip()) for text in TERM.findall(query.get("labelSelector", ""))]
        fields = [parse_term(text.strip()) for text in TERM.findall(query.get("fieldSelector", ""))]
        return cls(namespace, labels, fields)

    def matches(self, manifest: Json) -> bool:
        metadata = manifest["metadata"]
        return (
            self.namespace in ("", metadata.get("namespace"))
            and all(term.allows(metadata.get("labels", {}).get(term.key)) for term in self.labels)
            and all(term.allows(field_value(manifest, term.key)) for term in self.fields)
        )

    def only_name(self) -> str | None:
        """The name, if the selector asks for a single object."""
        for term in self.fields:
            if term.key == "metadata.name" and term.values and not term.is_negated:
                return min(term.values)
        return None
