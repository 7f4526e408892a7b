// Runs the built-in adapters against real MySQL, MariaDB, MongoDB and Memcached servers, and against dynalite, a
// stand-in for DynamoDB. The stores come from the packed library.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import type { Decision } from "tidegate";
import { testDatabase } from "tidegate/key-value";
import { codeBlocks, parseCodeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { userEnvironment } from "tidegate-test-support/packed";
import { RELEASES, unpackCommit } from "tidegate-test-support/release";
import { protocolOf } from "tidegate-test-support/stores";
import { type Scope, suiteScope } from "tidegate-test-support/suite-scope";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { beforeAll, describe, test } from "vitest";
import { storeContract } from "../../behaviour/integration/store-contract.ts";
import { ROOT } from "../../tidy/repository-files.ts";
import { createProject, type EntryPoint, type Project } from "./key-value-project.ts";
import {
  AWS_VARIABLES,
  type DatabaseServer,
  killAfter,
  runSql,
  type ServerName,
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

/** A folder in the project, and the environment in which its programs find one server. */
interface Place {
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

const run = promisify(execFile);
let project: Project;

describe("the built-in adapters", { tags: "release" }, () => {
  beforeAll(async () => {
    project = await createProject();
  });

  test("the clients of the drivers fit the types of the options", () => {
    writeFileSync(join(project.folder, "clients.mts"), WITH_CLIENTS);
    const types = ["--types", "node", "--typeRoots", join(ROOT, "node_modules/@types")];
    const options = ["--noEmit", "--strict", "--skipLibCheck", "--module", "nodenext", ...types];
    project.run(
      process.execPath,
      join(ROOT, "node_modules/typescript/bin/tsc"),
      ...options,
      "clients.mts",
    );
  });

  for (const name of Object.keys(START_SERVER) as ServerName[]) {
    describe(name, () => testServer(name, name === "mariadb" ? "mysql" : name));
  }
});

const WITH_CLIENTS = `import { DynamoDB, DynamoDBClient } from "@aws-sdk/client-dynamodb";
import { MongoClient } from "mongodb";
import { createPool } from "mysql2";
import { createPool as createPromisePool } from "mysql2/promise";
import { dynamodbStore } from "tidegate/dynamodb";
import { mongodbStore } from "tidegate/mongodb";
import { mysqlStore } from "tidegate/mysql";

mysqlStore({ client: createPool("") });
mysqlStore({ client: createPromisePool("") });
mongodbStore({ client: new MongoClient("") });
dynamodbStore({ client: new DynamoDBClient() });
dynamodbStore({ client: new DynamoDB() });
// @ts-expect-error The types must reject the client of another database.
mysqlStore({ client: new MongoClient("") });
`;

function testServer(name: ServerName, entryPoint: EntryPoint): void {
  const scope = suiteScope();
  let server: DatabaseServer;
  let place: Place;
  const startBuiltIn = (context: Scope) =>
    startApplication(place, [entryPoint, JSON.stringify({ url: server.url })], context);

  beforeAll(async () => {
    server = await START_SERVER[name](project.require, scope);
    place = preparePlace(name, server);
  });

  // This must be the first test, so that the former page creates the table.
  test("an adapter of the first release shares its table, and one exact limit, with the store", async (context) => {
    await followFormerPage(name, entryPoint, server, place);
    const copies = [1, 2].map(() => startApplication(place, [], context));
    await copies[0]!.untilConnected();
    await copies[0]!.ask({ key: "former", checksEach: 10 });

    const builtIn = [1, 2].map(() => startBuiltIn(context));
    await builtIn[0]!.untilConnected();
    assert.deepEqual(await builtIn[0]!.ask({ key: "former" }), [
      { allowed: true, source: "store", remaining: 989 },
    ]);

    // The copy does not know MariaDB's error for a conflict.
    if (name !== "mariadb") await shareOneKey("mixed", [...copies, ...builtIn]);
  });

  test("the program of the page prints its result, and ends", async () => {
    const blocks = codeBlocks("docs/stores.md");
    const find = (file: string) => blocks.find(({ flags }) => flags.file === file)!.code;
    writeFileSync(join(place.cwd, "store.mjs"), find(`${entryPoint}.mjs`));
    writeFileSync(join(place.cwd, "first-check.mjs"), find("first-check.mjs"));

    assert.equal((await run(process.execPath, ["first-check.mjs"], place)).stdout, "store 99\n");
  });

  test("passes testDatabase, also with the longest value of a new table", async (context) => {
    const adapter = project.openAdapter(entryPoint, { url: server.url, table: "tested" });
    context.onTestFinished(() => adapter.close());
    // MariaDB accepts 16 MB in a statement by default, and a write has two values.
    await testDatabase(adapter, { maxValueBytes: Math.min(adapter.longestValueBytes, 8_000_000) });
  });

  describe("with patience", () => {
    beforeAll(extendTimeouts);

    const createStore = () => protocolOf(project.createStore(entryPoint, { url: server.url }));
    storeContract(name, async () => ({ createStore, close: async () => {} }), { skip: false });
  });

  test("four processes on one key allow exactly 1,000, without overload or fallback", (context) =>
    shareOneKey(
      "shared",
      [1, 2, 3, 4].map(() => startBuiltIn(context)),
    ));

  test("processes that are frozen after each answer count each id once", async (context) => {
    const applications = [1, 2].map(() => startBuiltIn(context));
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
    const { ask, untilConnected } = startBuiltIn(context);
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

async function shareOneKey(key: string, applications: ReturnType<typeof startApplication>[]) {
  await Promise.all(applications.map(({ untilConnected }) => untilConnected()));

  const order = { key, callers: 4, checksEach: 125 };
  const answers = (await Promise.all(applications.map(({ ask }) => ask(order)))).flat();

  const allowed = answers.filter((answer) => answer.allowed);
  assert.equal(allowed.length, 1_000);
  assert.equal(new Set(allowed.map(({ remaining }) => remaining)).size, 1_000);
  // A denial may come from the process's cache of the store's denials.
  const undecided = answers.filter(({ source }) => source !== "store" && source !== "cache");
  assert.deepEqual(undecided, []);
}

function preparePlace(name: ServerName, { url, port }: DatabaseServer): Place {
  const cwd = join(project.folder, name);
  mkdirSync(cwd);
  cpSync(new URL("key-value-application.mjs", import.meta.url), join(cwd, "application.mjs"));

  const variables = {
    DATABASE_URL: url,
    AWS_ENDPOINT_URL: url,
    MEMCACHED_URL: url,
    MEMCACHED_SERVER: `127.0.0.1:${port}`,
  };
  return {
    cwd,
    env: { ...userEnvironment, ...AWS_VARIABLES, ...variables, NODE_NO_WARNINGS: "1" },
  };
}

/** Copies the adapter from the page of the first release, and sets the database up as that page says. */
async function followFormerPage(
  name: ServerName,
  entryPoint: EntryPoint,
  server: DatabaseServer,
  place: Place,
) {
  const page = "docs/key-value.md";
  const blocks = parseCodeBlocks(
    readFileSync(join(unpackCommit(RELEASES["0.1"], [page]), page), "utf8"),
  );
  const find = (file: string) => blocks.find(({ flags }) => flags.file === file)?.code;
  writeFileSync(join(place.cwd, "database.mjs"), find(`${entryPoint}.mjs`)!);

  const setUp = find(`${entryPoint}-setup.mjs`);
  if (setUp !== undefined) {
    writeFileSync(join(place.cwd, "set-up.mjs"), setUp);
    await run(process.execPath, ["set-up.mjs"], place);
  } else if (entryPoint === "mysql") {
    // Our MariaDB has no system tables, and so no events.
    const sql = find("mysql.sql")!;
    await runSql(project.require, server.url, name === "mariadb" ? sql.split(";")[0]! : sql);
  }
}

function startApplication(place: Place, args: string[], scope: Scope) {
  const child = spawn(process.execPath, ["application.mjs", ...args], {
    ...place,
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
