// Runs the adapters of docs/key-value.md against real MySQL, MongoDB and Memcached servers, and against dynalite, a
// stand-in for DynamoDB. Tests that start an application use the packed library.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { createLimiter, type Decision, tokenBucket } from "tidegate";
import { keyValueStore, testDatabase } from "tidegate/key-value";
import { eventually } from "tidegate-test-support/eventually";
import { packPackages, userEnvironment } from "tidegate-test-support/packed";
import { type AdapterName, DRIVERS, saveAdapter } from "tidegate-test-support/page-adapters";
import { extendTimeouts, patient } from "tidegate-test-support/patient";
import { protocolOf } from "tidegate-test-support/stores";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { beforeAll, describe, test } from "vitest";
import { storeContract } from "../../behaviour/integration/store-contract.ts";
import { install } from "../versions/install.ts";
import {
  type DatabaseServer,
  DYNALITE,
  killAfter,
  runBlock,
  START_SERVER,
} from "./key-value-servers.ts";

/** An order for key-value-application.mjs, whose limit is 1,000. */
interface Order {
  readonly key: string;
  readonly id?: string;
  readonly callers?: number;
  readonly checksEach?: number;
  readonly thenFreeze?: boolean;
}

type Answer = Pick<Decision, "allowed" | "source" | "remaining">;

describe("the adapters of docs/key-value.md", { tags: "release" }, () => {
  let project: string;
  beforeAll(async () => {
    const tarballs = await packPackages(temporaryFolder("packed"), ["tidegate"]);
    project = install(...tarballs.values(), ...Object.values(DRIVERS), DYNALITE).folder;
  });

  for (const name of Object.keys(DRIVERS) as AdapterName[]) {
    describe(name, () => testAdapter(name, () => join(project, name)));
  }
});

function testAdapter(name: AdapterName, getFolder: () => string): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  let adapter: Awaited<ReturnType<typeof importAdapter>>;

  beforeAll(async () => {
    const path = saveAdapter(name, getFolder());
    const application = new URL("key-value-application.mjs", import.meta.url);
    cpSync(application, join(getFolder(), "application.mjs"));

    server = await START_SERVER[name](getFolder(), scope);
    adapter = await importAdapter(path, server, scope);
  });

  test("the first program of the page prints its result, and ends", async () => {
    assert.equal(await runBlock("first-check.mjs", getFolder(), server.variables), "store 99\n");
  });

  test("passes testDatabase", () => testDatabase(adapter.database));

  describe("with patience", () => {
    beforeAll(extendTimeouts);

    const createStore = () => protocolOf(keyValueStore(adapter.database));
    storeContract(name, async () => ({ createStore, close: async () => {} }), { skip: false });

    if (name === "dynamodb") {
      test("a write that the AWS SDK repeats counts once", () => loseAnswers(adapter));
    }
  });

  // dynalite deletes nothing.
  if (name !== "dynamodb") {
    test("the database deletes an expired key, and keeps the others", async () => {
      const { database } = adapter;
      assert.ok(await database.compareAndSet("kept", { value: "1", ttlSeconds: 3_600 }));
      assert.ok(await database.compareAndSet("expiring", { value: "1", ttlSeconds: 1 }));

      await eventually(async () => assert.ok(!(await database.get("expiring"))));
      assert.ok(await database.get("kept"));
    });
  }

  test("four processes on one key allow exactly 1,000, without overload or fallback", async (context) => {
    const applications = [1, 2, 3, 4].map(() => startApplication(getFolder(), server, context));
    await Promise.all(applications.map(({ untilConnected }) => untilConnected()));

    const order = { key: "shared", callers: 4, checksEach: 125 };
    const answers = (await Promise.all(applications.map(({ ask }) => ask(order)))).flat();

    const allowed = answers.filter((answer) => answer.allowed);
    assert.equal(allowed.length, 1_000);
    assert.equal(new Set(allowed.map(({ remaining }) => remaining)).size, 1_000);
    // A denial may come from the process's cache of the store's denials.
    const undecided = answers.filter(({ source }) => source !== "store" && source !== "cache");
    assert.deepEqual(undecided, []);
  });

  test("processes that are frozen after each answer count each id once", async (context) => {
    const applications = [1, 2].map(() => startApplication(getFolder(), server, context));
    await Promise.all(applications.map(({ untilConnected }) => untilConnected()));

    // So many ids that the store moves most of them to keys of their own. The second pass repeats them all.
    for (const pass of [1, 2]) {
      for (let count = 1; count <= 20; count += 1) {
        const application = applications[(count + pass) % 2]!;
        const answers = await application.askAndFreeze({ key: "frozen", id: `order-${count}` });
        assert.deepEqual(answers, [{ allowed: true, source: "store", remaining: 1_000 - count }]);
      }
    }

    const [last] = await applications[0]!.askAndFreeze({ key: "frozen" });
    assert.equal(last!.remaining, 979);
  });

  test("a frozen server leads to the fallback, and has its counts when it thaws", async (context) => {
    const { ask, untilConnected } = startApplication(getFolder(), server, context);
    await untilConnected();
    await ask({ key: "before", checksEach: 10 });

    server.child.kill("SIGSTOP");
    context.onTestFinished(() => void server.child.kill("SIGCONT"));
    await untilFrozen(server.child.pid!);
    for (const answer of await ask({ key: "during", checksEach: 5 })) {
      assert.deepEqual([answer.allowed, answer.source], [true, "fallback"]);
    }

    server.child.kill("SIGCONT");
    await untilConnected();
    const answers = await ask({ key: "before" });
    assert.deepEqual(answers, [{ allowed: true, source: "store", remaining: 989 }]);
  });
}

/** Loads an adapter into this process. The AWS SDK reads its variables late, so they stay set. */
async function importAdapter(path: string, { variables }: DatabaseServer, scope: Scope) {
  Object.assign(process.env, variables);
  const adapter = await import(path);
  scope.onTestFinished(adapter.closeDatabase);
  return adapter;
}

function startApplication(cwd: string, { variables }: DatabaseServer, scope: Scope) {
  const env = { ...userEnvironment, ...variables, NODE_NO_WARNINGS: "1" };
  const child = spawn(process.execPath, ["application.mjs"], {
    cwd,
    env,
    stdio: ["pipe", "pipe", "inherit"],
  });
  killAfter(scope, child);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();

  async function ask(order: Order): Promise<Answer[]> {
    child.stdin.write(`${JSON.stringify(order)}\n`);
    const { value, done } = await lines.next();
    assert.ok(!done, "the application has ended");
    return JSON.parse(value);
  }

  return {
    ask,
    async askAndFreeze(order: Order) {
      child.kill("SIGCONT");
      const answers = await ask({ ...order, thenFreeze: true });
      await untilFrozen(child.pid!);
      return answers;
    },
    untilConnected: () =>
      eventually(async () => {
        const [answer] = await ask({ key: crypto.randomUUID() });
        assert.equal(answer!.source, "store");
      }),
  };
}

function untilFrozen(pid: number): Promise<void> {
  return eventually(() => assert.match(readFileSync(`/proc/${pid}/status`, "utf8"), /^State:\tT/m));
}

/** Loses the answers to some successful writes below the retries of the SDK, which then sends them again. */
async function loseAnswers({ client, database }: Awaited<ReturnType<typeof importAdapter>>) {
  const writes = { stored: 0, lost: 0 };
  type Send = (request: unknown) => Promise<unknown>;
  const loseEveryFourth = (send: Send, { commandName }: { commandName: string }): Send => {
    if (commandName !== "PutItemCommand") return send;
    return async (request) => {
      const response = await send(request);
      writes.stored += 1;
      if (writes.stored % 4 !== 0) return response;

      writes.lost += 1;
      throw Object.assign(new Error("socket hang up"), { code: "ECONNRESET" });
    };
  };
  const position = { name: "lose", relation: "after", toMiddleware: "retryMiddleware" };
  client.middlewareStack.addRelativeTo(loseEveryFourth, position);

  const limits = [tokenBucket({ capacity: 100, refill: "1/d" })];
  const policies = patient({ repeated: { limits } });
  const limiter = createLimiter({ store: keyValueStore(database), policies });
  try {
    for (let count = 1; count <= 40; count += 1) {
      const { source, remaining } = await limiter.check({ policy: "repeated", key: "ada" });
      assert.deepEqual({ source, remaining }, { source: "store", remaining: 100 - count });
    }
    assert.ok(writes.lost >= 5, `only ${writes.lost} answers were lost`);
  } finally {
    await limiter.close();
    client.middlewareStack.remove("lose");
  }
}
