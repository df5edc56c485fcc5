"""Usage: chart.py values|objects HELM OLD NEW

Prints the changes between two copies of the Helm chart that can break `helm upgrade` of an installation of the first.

Its values must stay valid, and keep having an effect. The objects that it has created must keep their names and the
fields that Kubernetes does not let an upgrade change, and its pods must find their data where it is.
"""

import json
import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

Values = dict[str, Any]

# A setting for each value that any release has, other than its default.
EXAMPLE: Values = {
    "image": "registry.example/weir:1",
    "imagePullPolicy": "Never",
    "imagePullSecrets": [{"name": "pull"}],
    "userId": 20002,
    "servers": ["a", "b"],
    "server.storage": "5Gi",
    "server.storageClass": "fast",
    "server.requireSeparateNodes": True,
    "workers": {"outbox": "apps"},
    "agents": ["n1"],
    "agent.allowHosts": ["db:5432"],
    "agent.env": [{"name": "PGPASSFILE", "value": "/passwords/pgpass"}],
    "agent.volumes": [{"name": "passwords", "secret": {"secretName": "passwords"}}],
    "agent.volumeMounts": [{"name": "passwords", "mountPath": "/passwords"}],
    "helpers.resources": {"limits": {"memory": "128Mi"}},
    "helpers.podAnnotations": {"team": "platform"},
    "helpers.podLabels": {"tier": "helpers"},
    "helpers.rollbackSeconds": 120,
    "networkPolicy.enabled": True,
    "networkPolicy.clients": [{"podSelector": {"matchLabels": {"app": "client"}}}],
    "networkPolicy.scrapers": [{"podSelector": {"matchLabels": {"app": "prometheus"}}}],
    "tls.source": "cert-manager",
    "tls.validDays": 30,
    "tls.issuerRef.name": "ca",
    "tls.issuerRef.kind": "ClusterIssuer",
    "tls.issuerRef.group": "cert-manager.io",
    "tls.trustBundle.configMap": "trusted",
    "tls.trustBundle.key": "bundle.pem",
    "backup.claim": "backups",
    "backup.schedule": "0 3 * * *",
    "backup.restore": "weir.backup",
    "monitoring.enabled": True,
    "monitoring.labels": {"release": "prometheus"},
    **{
        f"{role}.{name}": value
        for role in ("server", "agent")
        for name, value in {
            "resources": {"limits": {"memory": "1Gi"}},
            "args": ["--log-level=debug"],
            "podAnnotations": {"team": "data"},
            "nodeSelector": {"pool": "control"},
            "tolerations": [{"operator": "Exists"}],
            "priorityClassName": "high",
        }.items()
    },
}

# The fields that an upgrade cannot change, and the name of the Secret that cert-manager fills.
FIXED_FIELDS = {
    "Certificate": ["spec.secretName"],
    "Deployment": ["spec.selector"],
    "RoleBinding": ["roleRef"],
    "Secret": ["type"],
    "Service": ["spec.clusterIP"],
    "StatefulSet": ["spec.selector", "spec.serviceName", "spec.podManagementPolicy", "spec.volumeClaimTemplates"],
}


class Rejected(Exception):
    """Helm has rejected the values, or failed to render the chart."""


def field(tree: Any, path: str) -> Any:
    for key in path.split("."):
        tree = (tree or {}).get(key)
    return tree


def declared(schema: Values, prefix: str = "") -> Iterator[tuple[str, Values]]:
    """Yields the path and the schema of each value."""
    for name, child in schema["properties"].items():
        if "properties" in child:
            yield from declared(child, f"{prefix}{name}.")
        elif prefix + name != "global":  # Helm passes it to a subchart, which has to accept it
            yield prefix + name, child


def pod_facts(pod: Values) -> Iterator[str]:
    """Says which Secrets, ConfigMaps and claims a pod uses, which of their keys, and where on its volume it writes."""
    for volume in pod.get("volumes", []):
        for source in ("secret.secretName", "configMap.name", "persistentVolumeClaim.claimName"):
            if name := field(volume, source):
                yield f"mounts {source} {name}"
    for container in pod["containers"] + pod.get("initContainers", []):
        for mount in container.get("volumeMounts", []):
            if mount["name"] in ("data", "backup"):
                yield f"mounts {mount['name']} at {mount['mountPath']} with the subPath {mount.get('subPath')}"
        for argument in container.get("args", []):
            if argument.startswith(("--id=", "--node=", "--data=", "--config=", "/backup/")):
                yield f"passes {argument}"
        for variable in container.get("env", []):
            if variable["name"].startswith("WEIR_TLS_"):
                yield f"reads the key {Path(variable['value']).name} of its Secret"


def manifest_facts(manifest: str) -> Iterator[str]:
    items: list[Values] = [item for item in yaml.load_all(manifest, yaml.CSafeLoader) if item]
    for item in items:
        kind, metadata = item["kind"], item["metadata"]
        if "helm.sh/hook" in metadata.get("annotations", {}):  # Helm creates these anew for each upgrade
            continue
        facts = ["exists"]
        facts += [f"has {path} {json.dumps(field(item, path), sort_keys=True)}" for path in FIXED_FIELDS.get(kind, [])]
        facts += [f"has the key {key}" for key in item.get("data", {})]
        facts += [f"has the port {port['name']} {port['port']}" for port in field(item, "spec.ports") or []]
        if pod := field(item, "spec.template.spec") or field(item, "spec.jobTemplate.spec.template.spec"):
            facts += pod_facts(pod)
        name = metadata["name"]
        if kind == "Job":  # a Job cannot be changed, so its name ends with a hash that differs in each version
            name = re.sub(r"-[0-9a-f]{10}$", "-HASH", name)
        yield from (f"{kind} {metadata['namespace']}/{name} {fact}" for fact in facts)


class Chart:
    def __init__(self, helm: str, directory: str) -> None:
        self.command = [helm, "template", "weir", directory, "--namespace=weir", "--kube-version=1.34.0", "--values=-"]
        self.values = dict(declared(json.loads(Path(directory, "values.schema.json").read_text())))

    def render(self, values: Values) -> str:
        nested: Values = {}
        for path, value in values.items():
            *parents, name = path.split(".")
            parent = nested
            for key in parents:
                parent = parent.setdefault(key, {})
            parent[name] = value
        helm = subprocess.run(self.command, input=json.dumps(nested), capture_output=True, text=True)
        if helm.returncode != 0:
            raise Rejected(" ".join(helm.stderr.split()))
        return helm.stdout

    def value_facts(self, paths: Iterable[str]) -> Iterator[str]:
        for path in paths:
            schema = self.values[path]
            yield from (f"{path}: accepts {choice}" for choice in schema.get("enum", []))
            yield from (f"{path}: has the {rule} {schema[rule]}" for rule in schema.keys() - {"enum"})

    def object_facts(self, example: Values) -> Iterator[str]:
        yield from manifest_facts(self.render({}))
        for source in ("chart", "secrets", "cert-manager"):
            yield from manifest_facts(self.render({**example, "tls.source": source}))

    def ignored(self, example: Values) -> Iterator[str]:
        """Yields the values that the schema accepts, but that no template reads."""
        with_all = self.render(example)
        for path in example:
            with suppress(Rejected):  # another value needs this one
                if self.render({other: example[other] for other in example if other != path}) == with_all:
                    yield path


def lost(old: Iterable[str], new: Iterable[str]) -> Iterator[str]:
    return (f"{fact} (no longer true)" for fact in set(old) - set(new))


def breaks(part: str, old: Chart, new: Chart) -> Iterator[str]:
    kept = old.values.keys() & new.values.keys()
    example = {path: value for path, value in EXAMPLE.items() if path in kept}
    try:
        if part == "objects":
            yield from lost(old.object_facts(example), new.object_facts(example))
            return
        yield from (f"{path}: removed" for path in old.values.keys() - kept)
        yield from (f"{path}: add a setting for it to EXAMPLE in {__file__}" for path in kept - example.keys())
        yield from lost(old.value_facts(kept), new.value_facts(kept))
        yield from (f"{path}: has no effect" for path in new.ignored(example))
    except Rejected as error:
        yield f"the release's values are rejected: {error}"


def main(part: str, helm: str, old: str, new: str) -> None:
    for line in sorted(breaks(part, Chart(helm, old), Chart(helm, new))):
        print(line)


if __name__ == "__main__":
    main(*sys.argv[1:])
