// The Helm chart and deploy/kubernetes.yaml: Helm and kubeconform accept them, and their parts fit each other. No
// cluster takes part: the tests render the chart with `helm template`, and read the objects. The value `config` is the
// text of tidegate.yaml, and `counts` says where the pods keep their counts. Secrets named my-... stand for those that
// a user creates.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { startTidegate, TIDEGATE_COMMAND } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { inDirectory, OPEN_ACCESS } from "../../../packages/server/test/config/support.ts";
import { ROOT, read } from "../../tidy/repository-files.ts";
import { brokenReferences, type KubernetesObject } from "./kubernetes-references.ts";

const SCHEMAS = "test/outside/deploy/schemas/kubernetes.json";
const REDIS = ["--set", "counts.redisSecret=my-redis"];
const POLICIES =
  "policies: { api: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] } }\n";
const CALLERS = "access: { callers: { shop: { tokenVariable: SHOP_TOKEN, permissions: check } } }";
/** The arguments that set `config` to POLICIES and `text`, with OPEN_ACCESS unless that has callers. */
function withConfig(text: string) {
  const config = (text.startsWith("access:") ? "" : OPEN_ACCESS) + POLICIES + text;
  return ["--set-json", `config=${JSON.stringify(config)}`];
}
const SECURE = [
  "--set",
  "counts.gossipSecret=my-peers,data.volumeClaim=my-claim,monitoring.serviceMonitor=true",
  "--set",
  "access.tokenSecret=my-tokens,access.tlsSecret=my-tls,access.clientCaSecret=my-tls",
  ...withConfig(`${CALLERS}\ntls: { clientCertificate: optional }`),
];
/** Files for the keys of the Secret my-tls. */
const TLS_FILES = { "tls.crt": "certificate.pem", "tls.key": "key.pem", "ca.crt": "ca.pem" };

/** Ways to install the chart. */
const INSTALLATIONS = {
  // Places for the counts.
  "a Redis whose URL is in a Secret": REDIS,
  "the URL of a Redis": ["--set", "counts.redisUrl=redis://:hunter2@redis:6379"],
  gossip: ["--set", "counts.gossipSecret=my-peers"],
  "a trial Valkey": ["--set", "counts.trialValkey=true"],
  // Security and protocols.
  "tokens, mutual TLS and a volume for changes": SECURE,
  "the Redis protocol": [...REDIS, ...withConfig("resp: { port: 8084 }")],
  "a Redis with mutual TLS": [
    ...REDIS,
    "--set",
    "counts.redisCaSecret=my-tls,counts.redisTlsSecret=my-tls",
  ],
  // Settings of the pods, and of what surrounds them.
  "variables, annotations and no user id": [
    ...REDIS,
    "--set-json",
    'env=[{"name":"TIDEGATE_LOG_LEVEL","value":"warn"}]',
    "--set-json",
    'podAnnotations={"team":"edge","prometheus.io/scrape":"false"}',
    "--set",
    "userId=null",
  ],
  "no autoscaling": [...REDIS, "--set", "autoscaling.enabled=false"],
  "all monitoring": [
    ...REDIS,
    ...["serviceMonitor", "alerts", "dashboard"].flatMap((name) => [
      "--set",
      `monitoring.${name}=true`,
    ]),
    "--set",
    "monitoring.labels.release=prometheus",
  ],
  "settings of the pods, and clients from everywhere": [
    ...REDIS,
    "--set-json",
    'pod={"nodeSelector":{"pool":"edge"},"imagePullSecrets":[{"name":"r"}]}',
    "--set-json",
    "clients=[]",
  ],
};

function execute(command: string, args: readonly string[], input = "", env = process.env) {
  const result = spawnSync(command, args, { cwd: ROOT, encoding: "utf8", input, env });
  assert.equal(result.error, undefined);
  return result;
}

/** Renders the chart as Helm would install it. */
function render(args: readonly string[], release = "tidegate"): string {
  const { status, stdout, stderr } = execute("helm", ["template", release, "deploy/helm", ...args]);
  assert.equal(status, 0, stderr);
  return stdout;
}

function objectsOf(yaml: string): KubernetesObject[] {
  return parseAllDocuments(yaml).map((document) => document.toJS() as KubernetesObject);
}

function renderObjects(args: readonly string[], release?: string): KubernetesObject[] {
  return objectsOf(render(args, release));
}

/** Fails if there is no such object. */
function getObject(objects: readonly KubernetesObject[], kind: string, name = "tidegate") {
  const found = objects.find((object) => object.kind === kind && object.metadata.name === name);
  assert.ok(found, `there is a ${kind} ${name}`);
  return found;
}

function podSpecOf(objects: readonly KubernetesObject[]) {
  return getObject(objects, "Deployment").spec.template.spec;
}

/** Stands in for a value that comes from a field of the pod. */
const POD_IP = "10.0.0.1";

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly secretKeyRef?: { readonly key: string } };
}

/** The variables that a pod gets: those of the image and of the Deployment, with values for the user's Secrets. */
function environmentOf(objects: readonly KubernetesObject[]): Record<string, string> {
  const secrets: Record<string, string> = {
    url: "rediss://redis:6379",
    secret: "0123456789abcdef",
  };
  const { env, envFrom, volumeMounts } = podSpecOf(objects).containers[0]!;

  // A variable that names a file of a mounted Secret gets the path of a fixture instead.
  const mounted = new Map<string | undefined, string>();
  for (const [key, file] of Object.entries(TLS_FILES)) {
    for (const { mountPath } of volumeMounts)
      mounted.set(`${mountPath}/${key}`, `test/fixtures/tls/nodes/${file}`);
  }

  const ofDeployment = Object.fromEntries(
    env.map(({ name, value, valueFrom }: Variable) => [
      name,
      mounted.get(value) ?? value ?? secrets[valueFrom?.secretKeyRef?.key ?? ""] ?? POD_IP,
    ]),
  );
  return { TIDEGATE_HOST: "::", ...(envFrom && { SHOP_TOKEN: secrets.secret }), ...ofDeployment };
}

test("clients reach resp.port through the Service and the NetworkPolicy", () => {
  const objects = renderObjects(INSTALLATIONS["the Redis protocol"]);

  assert.match(JSON.stringify(getObject(objects, "Service")), /"port":8084,"targetPort":"resp"/);
  assert.match(JSON.stringify(getObject(objects, "NetworkPolicy")), /"port":"resp"/);
});

test("the files for Redis reach the pods", () => {
  const secure = environmentOf(renderObjects(INSTALLATIONS["a Redis with mutual TLS"]));
  const files = ["CA", "CERT", "KEY"].map((name) => secure[`TIDEGATE_REDIS_TLS_${name}`]);
  assert.match(files.join(), /nodes\/ca\.pem,.*nodes\/certificate\.pem,.*nodes\/key\.pem$/);
});

test("variables, annotations and the user id reach the pods", () => {
  const yaml = render(INSTALLATIONS["variables, annotations and no user id"]);
  assert.equal(environmentOf(objectsOf(yaml)).TIDEGATE_LOG_LEVEL, "warn");
  assert.match(yaml, /prometheus.io\/scrape: "false"\n +team: edge\n/);
  assert.doesNotMatch(yaml, /runAsUser|runAsGroup|fsGroup/);

  assert.match(render([...REDIS, "--set-json", "userId=1000660000"]), /runAsUser: 1000660000\n/);
});

test("the volume of `files` is mounted at /mnt/tidegate", () => {
  const text = render([...REDIS, "--set", "files.configMap.name=customers"]);
  assert.match(text, /name: files, mountPath: \/mnt\/tidegate, readOnly: true/);
  assert.match(text, /- name: files\n {10}configMap:\n {12}name: customers\n/);
});

test("a drain delay in `env` replaces that of the chart", () => {
  const env = [{ name: "TIDEGATE_DRAIN_DELAY", value: "9s" }];
  const yaml = render([...REDIS, "--no-hooks", "--set-json", `env=${JSON.stringify(env)}`]);
  assert.equal(yaml.match(/TIDEGATE_DRAIN_DELAY/g)!.length, 1);
});

test("the check before an upgrade is no peer, and leaves the data of the pods alone", () => {
  const objects = renderObjects(SECURE);
  const { metadata, spec } = getObject(objects, "Job", "tidegate-check").spec.template;
  const { selector } = getObject(objects, "Service", "tidegate-peers").spec;

  // If the selector of the peers matched the pod, adding it to the labels would change nothing.
  assert.notDeepEqual({ ...metadata.labels, ...selector }, metadata.labels);
  assert.doesNotMatch(JSON.stringify(spec), /my-claim/);
});

test("the check before an upgrade pings only a Redis of the operator", () => {
  const counts = ["redisSecret=a", "redisUrl=redis://a", "gossipSecret=a", "trialValkey=true"];

  const pinged = counts.filter((setting) =>
    render(["--set", `counts.${setting}`]).includes("--ping"),
  );

  assert.deepEqual(pinged, ["redisSecret=a", "redisUrl=redis://a"]);
});

test("a chart that is not enabled creates nothing, and needs no settings", () => {
  assert.equal(render([...INSTALLATIONS["all monitoring"], "--set", "enabled=false"]).trim(), "");
  assert.equal(render(["--set", "enabled=false"]).trim(), "");
});

test("helm lint has no complaint", () => {
  const { status, stdout, stderr } = execute("helm", ["lint", "--strict", "deploy/helm"]);
  assert.equal(status, 0, stdout + stderr);
  assert.doesNotMatch(stdout, /WARNING|ERROR/);
});

for (const [name, args] of Object.entries(INSTALLATIONS)) {
  test(`with ${name}: all objects are valid, and refer to each other correctly`, () => {
    const yaml = render(args);
    const check = ["-strict", "-schema-location", SCHEMAS];
    const { status, stdout } = execute("kubeconform", check, yaml);
    assert.equal(status, 0, stdout);

    const usersSecrets = ["my-redis", "my-peers", "my-tokens", "my-tls"];
    assert.deepEqual(brokenReferences(objectsOf(yaml), usersSecrets), []);
  });

  test(`with ${name}: pods accept their settings`, async () => {
    const objects = renderObjects(args);
    const { "tidegate.yaml": text = "" } = getObject(objects, "ConfigMap").data!;

    await inDirectory({ "tidegate.yaml": text }, async (directory) => {
      const command = [TIDEGATE_COMMAND, "config", "check", `${directory}/tidegate.yaml`];
      const env = { PATH: process.env.PATH, ...environmentOf(objects) };
      const { status, stderr } = execute(process.execPath, command, "", env);
      assert.deepEqual({ status, stderr }, { status: 0, stderr: "" });
    });
  });
}

test("a reference without a target is found", () => {
  // Breaks the name of a port, an address, the name of an account and a selector. The `#` hides the rest of a line.
  const yaml = render([...INSTALLATIONS["a trial Valkey"], "--set", "upgradeCheck.enabled=false"])
    .replace("name: grpc, containerPort", "name: rpc, containerPort")
    .replace("valkey:6379", "valkey:6380")
    .replace("serviceAccountName: tidegate", "serviceAccountName: other")
    .replace(
      "matchLabels:\n      app.kubernetes.io/name: valkey",
      "matchLabels: { app: valkey }\n#",
    );

  assert.deepEqual(brokenReferences(objectsOf(yaml), []).sort(), [
    "Deployment/tidegate/spec/template/spec/containers/0/env/1/value",
    "Deployment/tidegate/spec/template/spec/serviceAccountName",
    "NetworkPolicy/tidegate-valkey/spec/podSelector/matchLabels",
    "NetworkPolicy/tidegate/spec/ingress/0/ports/1/port",
    "Service/tidegate-headless/spec/ports/0/targetPort",
    "Service/tidegate/spec/ports/1/targetPort",
  ]);
});

test("deploy/kubernetes.yaml is what `npm run generate` writes", async () => {
  const { renderManifests } = await import(`${ROOT}scripts/generate/manifests.mjs`);
  assert.equal(read("deploy/kubernetes.yaml"), renderManifests("helm"));
});

test("a long release name makes no name that Kubernetes rejects", () => {
  const longestThatHelmAllows = "r".repeat(53);
  const objects = renderObjects(INSTALLATIONS.gossip, longestThatHelmAllows);

  const names = objects.map(({ metadata }) => metadata.name);
  const rejected = names.filter((name) => !/^[a-z][a-z0-9-]{0,61}[a-z0-9]$/.test(name));
  assert.deepEqual(rejected, []);
});

test("the settings in docs/kubernetes.md are accepted", async () => {
  const blocks = read("docs/kubernetes.md").matchAll(/^```yaml [^\n]*\n(.*?)^```/gms);
  const files = Object.fromEntries([...blocks].map(([, text], index) => [`${index}.yaml`, text!]));
  await inDirectory(files, async (directory) => {
    const objects = objectsOf(
      render(Object.keys(files).flatMap((name) => ["-f", `${directory}/${name}`])),
    );
    getObject(objects, "Deployment", "tidegate-valkey");
    getObject(objects, "ServiceMonitor");
  });
});

test("the autoscaler has a metric, a target and a range", () => {
  const { spec } = getObject(renderObjects(REDIS), "HorizontalPodAutoscaler");
  const target = { type: "AverageValue", averageValue: "700m" };

  assert.deepEqual(spec.metrics, [{ type: "Resource", resource: { name: "cpu", target } }]);
  assert.equal(spec.minReplicas, 3);
  assert.equal(spec.maxReplicas, 10);
});

test("the URL of a Redis stands only in Secrets: that of the pods, and that of the check", () => {
  const objects = renderObjects(INSTALLATIONS["the URL of a Redis"]);
  const holders = objects.filter((object) => JSON.stringify(object).includes("hunter2"));
  assert.deepEqual(
    holders.map(({ kind }) => kind),
    ["Secret", "Secret"],
  );
});

test("new limits and callers keep the pods; other settings and variables start new ones", () => {
  // Kubernetes starts new pods whenever their template changes.
  const podTemplate = (...args: string[]) => {
    const all = ["--set", "counts.redisUrl=redis://a,access.tokenSecret=my-tokens", ...args];
    return JSON.stringify(getObject(renderObjects(all), "Deployment").spec.template);
  };
  const before = podTemplate();

  assert.equal(podTemplate(...withConfig(CALLERS.replace("tokenVariable", "tokenHash"))), before);
  assert.notEqual(podTemplate(...withConfig(CALLERS)), before);
  assert.notEqual(podTemplate(...withConfig("defaultPolicy: api")), before);
  assert.notEqual(podTemplate("--set", "counts.redisUrl=redis://b"), before);
});

test("with TLS, probes and scrapes use HTTPS", () => {
  const objects = renderObjects(SECURE);
  const [container] = podSpecOf(objects).containers;

  for (const probe of ["startup", "liveness", "readiness"])
    assert.equal(container[`${probe}Probe`].httpGet.scheme, "HTTPS");
  assert.equal(getObject(objects, "ServiceMonitor").spec.endpoints[0].scheme, "https");
});

test("pods can write the data directory that the image names", () => {
  const mountPath = /^ENV TIDEGATE_DATA_DIRECTORY=(.*)$/m.exec(read("Dockerfile"))![1];
  const { containers } = podSpecOf(renderObjects(INSTALLATIONS.gossip));
  assert.deepEqual(containers[0].volumeMounts[1], { name: "data", mountPath });
});

test("a service that starts while Redis is down answers the probes, and has time to stop", async () => {
  const objects = renderObjects(REDIS);
  const { terminationGracePeriodSeconds, containers } = podSpecOf(objects);
  const { startupProbe, livenessProbe, readinessProbe, lifecycle } = containers[0]!;

  // Nothing listens on port 1.
  const service = await startTidegate(
    `store: redis://127.0.0.1:1\n${getObject(objects, "ConfigMap").data!["tidegate.yaml"]}`,
  );
  for (const { httpGet } of [startupProbe, livenessProbe, readinessProbe]) {
    assert.equal(httpGet.port, "metrics");
    const { status } = await fetch(`http://127.0.0.1:${service.adminPort}${httpGet.path}`);
    assert.equal(status, 200, httpGet.path);
  }
  await service.stop();

  const DRAIN_TIMEOUT_SECONDS = 10;
  const delay = Number.parseInt(environmentOf(objects).TIDEGATE_DRAIN_DELAY!, 10);
  const needed = lifecycle.preStop.sleep.seconds + delay + DRAIN_TIMEOUT_SECONDS;
  assert.ok(terminationGracePeriodSeconds > needed);
});

test("the alerts and the dashboard are those of deploy/helm/monitoring", () => {
  const objects = renderObjects(INSTALLATIONS["all monitoring"]);
  assert.deepEqual(
    getObject(objects, "PrometheusRule").spec,
    parse(read("deploy/helm/monitoring/alerts.yaml")),
  );
  const { data } = getObject(objects, "ConfigMap", "tidegate-dashboard");
  assert.equal(data!["tidegate.json"], read("deploy/helm/monitoring/dashboard.json"));
});

test("limits that come by xDS need no policies", () => {
  const args = [
    ...REDIS,
    "--set-json",
    `config=${JSON.stringify(`${OPEN_ACCESS}envoy: { xds: { url: http://a:1, nodeId: a } }`)}`,
  ];
  const { status, stderr } = execute("helm", ["template", "tidegate", "deploy/helm", ...args]);
  assert.equal(status, 0, stderr);
});

/** Arguments of Helm that the chart rejects. */
const REJECTED = [
  // Settings that are missing, or do not fit each other.
  {
    name: "no place for the counts",
    args: [],
    message: /3 pods allow 3 times each limit(.*\n)+.*counts\.redisSecret(.*\n)+.*trialValkey/,
  },
  {
    name: "two stores",
    args: [...REDIS, "--set", "counts.trialValkey=true"],
    message: /set only one of them/,
  },
  {
    name: "a token without its Secret",
    args: [...REDIS, ...withConfig(CALLERS)],
    message: /set access.tokenSecret/,
  },
  {
    name: "client certificates without TLS",
    args: [...REDIS, "--set", "access.clientCaSecret=a"],
    message: /set access.tlsSecret/,
  },
  {
    name: "files of TLS in the limits",
    args: [...SECURE, ...withConfig("tls: { cert: a }")],
    message: /must not name files/,
  },
  {
    name: "an authority for a Redis without TLS",
    args: ["--set", "counts.redisUrl=redis://a,counts.redisCaSecret=a"],
    message: /need a Redis with TLS/,
  },
  // Values that the schema rejects.
  {
    name: "a misspelt value",
    args: [...REDIS, "--set", "replica=5"],
    message: /'replica' not allowed/,
  },
  {
    name: "a wrong type",
    args: [...REDIS, "--set", "replicas=many"],
    message: /'\/replicas': got string, want integer/,
  },
  // A wrong `config`.
  {
    name: "a config without access",
    args: [...REDIS, "--set-json", `config=${JSON.stringify(POLICIES)}`],
    message: /config must have access: .* add access: \{ anonymous/,
  },
  {
    name: "a store in the limits",
    args: [...REDIS, "--set", "config=store: redis://x"],
    message: /with policies/,
  },
  {
    name: "limits that are no YAML",
    args: [...REDIS, "--set", "config=policies: ["],
    message: /with policies\. error/,
  },
  {
    name: "an address in the limits",
    args: [...REDIS, "--set-json", String.raw`config="store: redis://:p@x\npolicies: { a: {} }"`],
    message: /config must not have store: the chart takes care of it, see counts/,
  },
];

for (const { name, args, message } of REJECTED) {
  test(`${name}: rejected with the remedy`, () => {
    const { status, stderr } = execute("helm", ["template", "tidegate", "deploy/helm", ...args]);
    assert.equal(status, 1);
    assert.match(stderr, message);
  });
}
