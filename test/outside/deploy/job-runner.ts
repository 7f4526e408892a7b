// Runs the Jobs of an API server that has no nodes. Each command runs as a process, with the settings that its pod
// would get. Its result becomes the status of the Job, and its output the log of the pod.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request } from "node:https";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { execute } from "../../../packages/server/test/cli/support.ts";
import { inDirectory } from "../../../packages/server/test/config/support.ts";
import { ROOT } from "../../tidy/repository-files.ts";
import type { KubernetesObject } from "./kubernetes-references.ts";
import { waitSeconds } from "./replayed-cluster.ts";

export const TLS = `${ROOT}test/fixtures/tls/nodes`;
const CORE_API = "/api/v1/namespaces/default";
const JOBS = "/apis/batch/v1/namespaces/default/jobs";

const readPem = (name: string) => readFileSync(`${TLS}/${name}.pem`);

type Api = (path: string, method?: string, body?: object) => Promise<KubernetesObject>;

/** Runs the Jobs of the API server on `port` until `work` has ended. Only the pod of the latest Job is kept. */
export async function withJobs(port: number, work: () => Promise<void>): Promise<void> {
  const api = connect(port);
  let log = "";
  await registerNode(api, () => log);

  let isWorking = true;
  async function runJobs(): Promise<void> {
    let pod: KubernetesObject | undefined;
    while (isWorking) {
      const [job] = (await api(JOBS)).items;
      const isNew = job !== undefined && !job.status.startTime;
      if (isNew) {
        if (pod) await api(`${CORE_API}/pods/${pod.metadata.name}?gracePeriodSeconds=0`, "DELETE");
        pod = await createPod(api, job);
        const { code, stdout, stderr } = await runPod(api, pod);
        log = stdout + stderr;
        await api(`${JOBS}/${job.metadata.name}/status`, "PATCH", { status: statusOf(code === 0) });
      }
      await waitSeconds(0.1);
    }
  }

  const stopPolling = () => {
    isWorking = false;
  };
  await Promise.all([runJobs(), work().finally(stopPolling)]);
}

/** Returns a client that acts as the admin, whose token kubernetes-api.test.ts sets. */
function connect(port: number): Api {
  return async (path, method = "GET", body = undefined) => {
    const type = method === "PATCH" ? "merge-patch+json" : "json";
    const headers = { authorization: "Bearer secret", "content-type": `application/${type}` };
    const sent = request(`https://127.0.0.1:${port}${path}`, {
      method,
      headers,
      ca: readPem("ca"),
    });
    const [response] = await once(sent.end(JSON.stringify(body)), "response");

    const answer = (await json(response)) as KubernetesObject;
    assert.ok(response.statusCode < 300, answer.message);
    return answer;
  };
}

/** The API server fetches a log from the node of the pod. This node answers every request with `readLog()`. */
async function registerNode(api: Api, readLog: () => string): Promise<void> {
  const node = createServer({ cert: readPem("certificate"), key: readPem("key") }, (_, response) =>
    response.end(readLog()),
  );
  await once(node.listen(0, "127.0.0.1").unref(), "listening");

  const status = {
    addresses: [{ type: "InternalIP", address: "127.0.0.1" }],
    daemonEndpoints: { kubeletEndpoint: { Port: (node.address() as AddressInfo).port } },
  };
  await api("/api/v1/nodes", "POST", { metadata: { name: "node" }, status });
}

function createPod(api: Api, job: KubernetesObject): Promise<KubernetesObject> {
  const { metadata, spec } = job.spec.template;
  return api(`${CORE_API}/pods`, "POST", {
    metadata: { ...metadata, name: job.metadata.name },
    spec: { ...spec, nodeName: "node" },
  });
}

/** Runs the container's command with its variables, and with its ConfigMap in a temporary folder. */
async function runPod(api: Api, { spec }: KubernetesObject) {
  const [{ args, env, volumeMounts }] = spec.containers;
  // The image sets this variable. The others have a value, or come from a Secret, in base64.
  const environment: Record<string, string> = { TIDEGATE_HOST: "::" };
  for (const { name, value, valueFrom } of env) {
    const secret = valueFrom?.secretKeyRef;
    environment[name] =
      value ?? atob((await api(`${CORE_API}/secrets/${secret.name}`)).data[secret.key]);
  }

  const { data } = await api(`${CORE_API}/configmaps/${spec.volumes[0].configMap.name}`);
  return inDirectory(data, (directory) => {
    const mounted = args.map((arg: string) => arg.replace(volumeMounts[0].mountPath, directory));
    return execute(mounted, { environment, directory });
  });
}

/** Returns the status that the Job controller gives to a Job that has ended. */
function statusOf(hasSucceeded: boolean): object {
  const startTime = "2026-01-01T00:00:00Z";
  const types = hasSucceeded ? ["SuccessCriteriaMet", "Complete"] : ["FailureTarget", "Failed"];
  const result = hasSucceeded ? { succeeded: 1, completionTime: startTime } : { failed: 1 };
  return { startTime, conditions: types.map((type) => ({ type, status: "True" })), ...result };
}
