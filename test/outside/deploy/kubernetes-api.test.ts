// Follows docs/kubernetes.md on a real API server. It has no nodes, so it stores the objects and starts no pod. Before
// an upgrade, the chart runs a Job that checks the new settings and pings Redis; job-runner.ts runs that Job as a local
// process. The terminal replaces ports such as 8090 by free ones.

import assert from "node:assert/strict";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { followPage } from "tidegate-test-support/follow-page";
import { startRedis } from "tidegate-test-support/redis-server";
import { Terminal } from "tidegate-test-support/terminal";
import { test } from "vitest";
import { TLS, withJobs } from "./job-runner.ts";

const PAGE = "docs/kubernetes.md";
/** Keeps Helm and kubectl away from the settings and clusters of whoever runs the test. */
const ISOLATE_SETTINGS =
  'unset $(compgen -e HELM_); export HOME="$PWD" KUBECONFIG="$PWD/kubeconfig"\n';
/** Points kubectl at a new API server, and starts that with its etcd. */
const START_API_SERVER = `
cp "${TLS}/certificate.pem" server.pem
cp "${TLS}/key.pem" server-key.pem
echo secret,admin,1,system:masters > tokens.csv
kubectl config set-cluster test --server https://127.0.0.1:8090 --certificate-authority "${TLS}/ca.pem"
kubectl config set-credentials admin --token secret
kubectl config set-context test --cluster test --user admin
kubectl config use-context test
etcd=http://127.0.0.1:8091
etcd --listen-client-urls $etcd --advertise-client-urls $etcd --listen-peer-urls http://127.0.0.1:8092 &
kube-apiserver --etcd-servers $etcd --bind-address 127.0.0.1 --secure-port=8090 --token-auth-file tokens.csv \
  --advertise-address 192.0.2.1 --tls-cert-file server.pem --tls-private-key-file server-key.pem \
  --service-account-issuer test --service-account-key-file server.pem --disable-admission-plugins ServiceAccount \
  --service-account-signing-key-file server-key.pem`;

/** Keeps the calls of Helm and kubectl, without redirects. kubectl only parses a call that would wait for a pod. */
function withoutPods(code: string): string {
  const joinedLines = code.replaceAll("\\\n", "");
  const callUpToRedirect = /^(helm|kubectl) .*?(?= >|$)/gm;
  const callThatWaits = /(rollout status|port-forward|--watch).*/g;

  const calls = joinedLines.match(callUpToRedirect) ?? [];
  return calls.join("\n").replace(callThatWaits, "$& --help").replaceAll(" exec ", " exec --help ");
}

/** Starts an API server, and gives `work` a function that runs shell commands against it. */
async function inCluster(terminal: Terminal, work: (run: Terminal["run"]) => Promise<void>) {
  const run = (code: string) => terminal.run(ISOLATE_SETTINGS + code);
  terminal.linkRepository();
  await terminal.start(ISOLATE_SETTINGS + START_API_SERVER, "8090");
  await eventually(() => run("kubectl get service kubernetes"), undefined, 500);
  await withJobs(terminal.ports[8090]!, () => work(run));
}

test("an API server accepts the commands of the page", () =>
  followPage(PAGE, (terminal, block) =>
    inCluster(terminal, async (run) => {
      await terminal.write("my-values.yaml", block("trialValkey"));

      for (const { language, flags, code } of codeBlocks(PAGE)) {
        // Step 4 repeats the command of step 2 before it rolls back.
        if (code.includes("--tail")) await run(withoutPods(block("--install")));
        if (language === "sh") await run("untested" in flags ? withoutPods(code) : block(code));
      }

      assert.match(await run("kubectl get deployment tidegate -o wide"), /registry\.example\.com/);
    }),
  ));

test("an API server accepts the CronJob that sends the usage", { tags: "release" }, () =>
  followPage("docs/recipes/plans.md", (terminal, block) =>
    inCluster(terminal, async (run) => {
      await terminal.write("job.yaml", block("kind: CronJob"));
      assert.match(await run("kubectl apply -f job.yaml"), /send-usage created/);
    }),
  ),
);

test("an upgrade with wrong settings fails with the reason, and changes nothing", {
  tags: "release",
}, async (context) => {
  const terminal = new Terminal();
  const redis = await startRedis();
  context.onTestFinished(async () => {
    await Promise.all([terminal.stop(), redis.stop()]);
  });
  await redis.client.config("SET", "requirepass", "hunter2");
  const url = `redis://:hunter2@127.0.0.1:${redis.port}`;
  const upgrade = `helm upgrade --install tidegate deploy/helm --set counts.redisUrl=${url}`;
  const access = "access: { anonymous: { permissions: check } }";
  const wrongConfig = `${upgrade} --set-json 'config="{ ${access}, policies: { api: { limits: [5] } } }"'`;

  await inCluster(terminal, async (run) => {
    const objects = () => run("kubectl get deployment,configmap,secret tidegate -o yaml");
    const assertFailsUnchanged = async (command: string, reason: RegExp) => {
      const before = await objects();
      // The shell's `!` succeeds only if the command fails.
      const output = await run(`! ${command} --wait 2>&1`);
      assert.match(output, reason);
      assert.doesNotMatch(output, /hunter/);
      assert.equal(await objects(), before);
    };

    await run(upgrade);

    // A wrong password, a wrong host and wrong limits each stop the upgrade.
    await assertFailsUnchanged(upgrade.replace("hunter2", "hunter3"), /WRONGPASS/);
    await assertFailsUnchanged(
      upgrade.replace("127.0.0.1", "typo.invalid"),
      /typo.invalid:\d+ is unavailable/,
    );
    await assertFailsUnchanged(
      wrongConfig,
      /tidegate.yaml:1:\d+: policies.api.limits\[0\] must be/,
    );

    // An upgrade that succeeds leaves no object of the check behind.
    await run(`${upgrade} --set image.tag=second`);
    assert.doesNotMatch(await run("kubectl get job,configmap,secret"), /tidegate-check/);

    // While Redis is down, the ping must be switched off. The limits are still checked then.
    await redis.stop();
    await assertFailsUnchanged(upgrade, /ECONNREFUSED.*upgradeCheck.redis=false/s);
    await assertFailsUnchanged(`${wrongConfig} --set upgradeCheck.redis=false`, /must be a map/);

    await run(`${upgrade} --set upgradeCheck.redis=false,image.tag=third`);
    assert.match(await objects(), /image: tidegate:third/);
    await run("helm rollback tidegate 1");
  });
});
