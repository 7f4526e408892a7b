// Upgrades two services on one Redis and rolls them back, one at a time and under traffic. Clients check two keys under
// a central and a hybrid policy. The key "limited" is used up before the upgrade, and must stay denied. The key "busy"
// must always be allowed, and in the end its count must equal the number of its requests.

import assert from "node:assert/strict";
import { request } from "node:http";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { startRedis } from "tidegate-test-support/redis-server";
import type { Scope } from "tidegate-test-support/suite-scope";
import { startTidegate, type TidegateProcess } from "tidegate-test-support/tidegate-process";

/** More than the test can use up. No unit returns while it runs. */
const LIMIT = 1_000_000;
const POLICIES = ["central", "hybrid"] as const;
const CLIENTS = 4;
const POLL_MS = 20;

const configurePolicy = (coordination: string) => `
  ${coordination}:
    coordination: ${coordination}
    onStoreFailure: deny
    timeout: 1s
    limits: [{ algorithm: token-bucket, capacity: ${LIMIT}, refill: 1/50m }]`;

const configure = (url: string) => `
store: ${url}
policies:
${POLICIES.map(configurePolicy).join("")}`;

/**
 * Upgrades two services from one release to another and back, and checks that every request was counted once.
 * @param former directory in which the packages of a release are installed, and `next` that of another.
 */
export async function upgradeAndRollBack(
  context: Scope,
  { former, next }: { former: string; next: string },
): Promise<void> {
  const redis = await startRedis();
  context.onTestFinished(() => redis.stop());
  const yaml = configure(redis.url);
  const start = async (release: string) => {
    const command = join(release, "node_modules", "tidegate-server", "bin", "tidegate.js");
    const service = await startTidegate(yaml, POLL_MS, command);
    context.onTestFinished(() => service.stop());
    return service;
  };

  const services = [await start(former), await start(former)];
  for (const policy of POLICIES) {
    const { allowed } = await ask(services[0]!, { policy, key: "limited", cost: LIMIT });
    assert.ok(allowed, `${policy}: the key "limited" uses up its limit before the upgrade`);
  }

  const traffic = startTraffic(services);
  // Replace one service at a time: first by the next release, then by the former one again.
  for (const release of [next, former]) {
    for (const position of services.keys()) {
      await traffic.awaitMoreAnswers();
      await services[position]!.drain();
      await traffic.awaitMoreAnswers();
      services[position] = await start(release);
    }
  }
  await traffic.awaitMoreAnswers();
  const allowed = await traffic.stop();

  for (const policy of POLICIES) {
    await assertUnitsLeft(services, policy, LIMIT - allowed[policy]);
  }
}

/** Asserts that the services report so many units for the key "busy", and allow exactly those. */
async function assertUnitsLeft(
  services: readonly TidegateProcess[],
  policy: string,
  left: number,
): Promise<void> {
  const key = "busy";

  // Under hybrid, a node reports the units that it has allowed to Redis in the background.
  for (const service of services) {
    await eventually(async () => {
      const query = new URLSearchParams({ policy, key });
      const response = await fetch(`http://127.0.0.1:${service.httpPort}/v1/status?${query}`);
      assert.equal(((await response.json()) as Answer).remaining, left, policy);
    });
  }

  const rest = await ask(services[1]!, { policy, key, cost: left });
  assert.equal(rest.allowed, true, `${policy}: the rest of the limit can be used`);
  // Under hybrid, the other node may still have credit, so ask the same one again.
  const over = await ask(services[policy === "hybrid" ? 1 : 0]!, { policy, key });
  assert.equal(over.allowed, false, `${policy}: nothing goes over the limit`);
}

interface Answer {
  readonly allowed: boolean;
  readonly remaining: number;
  readonly source: string;
}

/** Sends one check on a connection of its own. Rejects if the service takes no connections. */
function ask(service: TidegateProcess, body: object): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const headers = { "content-type": "application/json" };
    const options = { port: service.httpPort, method: "POST", path: "/v1/check", headers };
    const sent = request({ ...options, host: "127.0.0.1", agent: false }, async (response) => {
      const text = (await response.toArray()).join("");
      if (response.statusCode === 200) resolve(JSON.parse(text));
      else reject(new Error(`${response.statusCode}: ${text}`));
    });
    sent.on("error", reject);
    sent.end(JSON.stringify(body));
  });
}

/** Checks the keys "busy" and "limited" all the time. A client asks the other service if one takes no connections. */
function startTraffic(services: readonly TidegateProcess[]) {
  const allowed = { central: 0, hybrid: 0 };
  let answered = 0;
  let stopped = false;

  async function askWithFailover(position: number, body: object): Promise<Answer> {
    try {
      return await ask(services[position % 2]!, body);
    } catch (error) {
      const { code = "" } = error as NodeJS.ErrnoException;
      if (!["ECONNREFUSED", "ECONNRESET"].includes(code)) throw error;
      return ask(services[(position + 1) % 2]!, body);
    }
  }

  const client = async (position: number) => {
    for (let turn = position; !stopped; turn += 1) {
      const policy = POLICIES[turn % 2]!;
      for (const key of ["busy", "limited"]) {
        const answer = await askWithFailover(position, { policy, key });
        assert.equal(answer.allowed, key === "busy", `${policy} ${key} ${JSON.stringify(answer)}`);
        if (answer.allowed) allowed[policy] += 1;
      }
      answered += 1;
    }
  };

  const clients = Promise.all(Array.from({ length: CLIENTS }, (_, position) => client(position)));
  // A client's failure is no unhandled rejection: both methods below report it.
  clients.catch(() => {});

  return {
    /** Resolves after 50 more rounds of both keys. Rejects if a client has failed. */
    async awaitMoreAnswers() {
      const enough = answered + 50;
      await Promise.race([eventually(() => assert.ok(answered >= enough)), clients]);
    },
    /** Resolves with the number of requests allowed for the key "busy". */
    async stop() {
      stopped = true;
      await clients;
      return allowed;
    },
  };
}
