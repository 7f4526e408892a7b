// During an upgrade or after a rollback, this version meets data of a newer one. It must reject or skip that data with
// a message, and never misread it. No newer version exists yet, so most tests edit a recorded sample as such a version
// might: they raise its format number, or add a kind, an algorithm or a field.
//
// The samples come from story.ts, in which the key ANN has used 3 units, and from the numbered changes of
// service-formats.ts.

import assert from "node:assert/strict";
import { createHmac, hash } from "node:crypto";
import { brotliCompressSync, crc32 } from "node:zlib";
import { createLimiter, type Grant } from "tidegate";
import { type RedisStoreOptions, redisStore } from "tidegate/redis";
import { eventually } from "tidegate-test-support/eventually";
import { patient } from "tidegate-test-support/patient-policies";
import { type RedisServer, withoutRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import { VERSION_LENGTH } from "../../../packages/control/src/cluster/step-store.ts";
import { DurableObjectStore } from "../../../packages/tidegate/src/stores/cloudflare/durable-objects.ts";
import { openPeer, SECRET } from "./gossip-format.ts";
import { openShop } from "./grant-format.ts";
import { limiterOn, type ObjectRow, openObjects, redisWith } from "./library-formats.ts";
import { openAdminPeer } from "./peer-format.ts";
import { type DatabaseRows, startWith } from "./sample-service.ts";
import { readSample } from "./samples.ts";
import { aloneWithGossip, markRecordedNodeAlive, withRedis } from "./service-formats.ts";
import { DIVISIBLE, POLICIES } from "./story.ts";

const ANN = { policy: "fixed", key: "ann" };

/** Under "local", a refund would succeed in memory, and hide the error of the store. */
function limiterWithoutFallback(store: Parameters<typeof limiterOn>[0]) {
  const limiter = limiterOn(store);
  limiter.setPolicy("fixed", { ...POLICIES.fixed!, onStoreFailure: "allow" });
  return limiter;
}

type Edit = (text: string) => string;

/** Edits the rows of a service's database whose "table/key" matches `paths`. */
function editRows(rows: DatabaseRows, paths: RegExp, edit: Edit): DatabaseRows {
  return Object.fromEntries(
    Object.entries(rows).map(([path, text]) => [path, paths.test(path) ? edit(text) : text]),
  );
}

const editCounts = (rows: DatabaseRows, edit: Edit) => editRows(rows, /^counts/, edit);

// Saved counts

/** A page of counts is a JSON list that begins with its format, 3. Each of its rows begins with its kind. */
const NEWER_PAGES: { name: string; edit: Edit; message: RegExp }[] = [
  {
    name: "format",
    edit: (page) => page.replace(/^\[3,/, "[4,"),
    message: /format is 4, not 3: another version/,
  },
  {
    name: "kind of row",
    edit: (page) => page.replace(/\["[kp]",/g, '["z",'),
    message: /kind "z" needs a newer version/,
  },
  {
    name: "algorithm",
    edit: (page) => page.replaceAll("fixed-window", "new"),
    message: /"new" needs a newer version/,
  },
];

for (const { name, edit, message } of NEWER_PAGES) {
  test(`a row with a newer ${name} fails its calls, and stays as it is`, async () => {
    const saved = readSample("rows").map(
      ([object, key, state, expires]): ObjectRow => [object, key, edit(state), expires],
    );
    const objects = openObjects(saved);
    const limiter = limiterWithoutFallback(objects.store);

    await assert.rejects(limiter.refund(ANN), message);
    await assert.rejects(limiter.usage(ANN), /run one version, and delete old rows/);
    assert.equal((await limiter.check(ANN)).source, "fail-open");
    assert.deepEqual(objects.readRows(), saved);
  });

  test(`a file of counts with a newer ${name} is reported, and kept`, async (context) => {
    const files = editCounts(readSample("data-files"), edit);

    const node = await startWith(context, files);

    assert.match((await node.status()).nodes[0]!.problems.join(), message);
    assert.equal((await node.client.usage(ANN)).limits[0]!.used, 0);

    const path = "counts/1";
    const setAside = await node.stopAndDump({ fileSuffix: ".damaged" });
    assert.equal(setAside[path], files[path]);
  });
}

test("a Worker and a Durable Object of different versions reject each other", async () => {
  // Calls and answers begin with their format, 4. The first store has a newer Worker, and the second a newer object.
  const newer: Edit = (text) => text.replace(/^\[4,/, "[5,");
  const objects = openObjects();
  const stores = [
    new DurableObjectStore(1, async (_, body) => objects.answer(0, newer(body))),
    new DurableObjectStore(1, async (_, body) => newer(objects.answer(0, body))),
  ];

  for (const store of stores) {
    await assert.rejects(
      limiterWithoutFallback(store).refund(ANN),
      /versions of Tidegate that are too far apart/,
    );
  }
});

test("a saved grant in a newer format is rejected, and nothing is charged", async () => {
  const { limiter } = openShop();
  const request = { policy: "api", key: "ann" };
  const grant = limiter.prepareGrant(request, { id: "a", units: 5, limit: "month" });
  assert.equal(grant.version, 1);

  // A newer format may keep the fields and change their meaning, or have other fields.
  for (const newer of [{ ...grant, version: 2 }, { version: 2 } as Grant]) {
    await assert.rejects(limiter.check({ ...request, grants: [grant, newer] }), {
      code: "INVALID_REQUEST",
      message: /^grants\[1\] has the format 2, which needs a newer version of Tidegate/,
    });
  }
  assert.equal((await limiter.usage(request)).limits[0]!.used, 0);
});

// Redis

/** Returns a limiter on a Redis, and its warnings. */
function watchedLimiter(context: TestContext, options: RedisStoreOptions) {
  const warnings: string[] = [];
  const limiter = createLimiter({
    store: redisStore(options),
    policies: patient(DIVISIBLE),
    telemetry: { onWarning: ({ code, message }) => void warnings.push(`${code} ${message}`) },
  });
  context.onTestFinished(() => limiter.close());
  return { limiter, warnings };
}

/** The part of a client of @upstash/redis that the store uses. */
const upstashOver = ({ client }: RedisServer) => ({
  readYourWritesSyncToken: "",
  client: {
    request: async ({ body }: { body: string[] }) => ({
      result: await client.call(body[0]!, body.slice(1)),
    }),
  },
});

for (const kind of ["limiter", "serverless limiter"]) {
  test(`a ${kind} warns if another format has counts in its Redis`, {
    skip: withoutRedis,
  }, async (context) => {
    const redis = await redisWith(context);
    const { client, url } = redis;
    // Each node writes this mark: the time of its first write, the number of writes, and its own format.
    await client.set("tidegate:{ping}:mark", "1 1 v4");
    await client.set("tidegate:v4:{fixed:ann}", "a newer value");
    const options = kind === "limiter" ? { url } : { client: upstashOver(redis) };
    const { limiter, warnings } = watchedLimiter(context, options);

    await eventually(async () => {
      await limiter.check(ANN);
      assert.match(warnings.join(), /TIDEGATE_OTHER_VERSION .* in format v4/);
    });
    assert.equal(await client.get("tidegate:v4:{fixed:ann}"), "a newer value");
    assert.match(
      (await client.get("tidegate:{ping}:mark"))!,
      /^1 \d+ v3$/,
      "this node has left its format for the newer node to find",
    );
  });
}

/** A value in Redis is "rules|states". Appends a rule to the first part, and a state of one number to the second. */
function withNewerLimit(value: Buffer, rule: string): Buffer {
  const bar = value.indexOf("|");
  const newerState = Buffer.from(new Float64Array([7]).buffer);
  return Buffer.concat([
    value.subarray(0, bar),
    Buffer.from(`;${rule}`),
    value.subarray(bar),
    newerState,
  ]);
}

test("a count of a newer algorithm in Redis starts anew, with one warning", {
  skip: withoutRedis,
}, async (context) => {
  const { client, url } = await redisWith(context);
  const name = "tidegate:v3:{fixed:ann}";
  const newerRules = [
    // The leading digit announces the size of the state, so the other limits of the key can still be read.
    { rule: "1xy,5", used: 3 },
    // Without it, the whole key starts anew.
    { rule: "xy,5", used: 0 },
  ];
  for (const { rule, used } of newerRules) {
    const { limiter, warnings } = watchedLimiter(context, { url });
    const newerAlgorithmWarnings = () =>
      warnings.filter((warning) => /^TIDEGATE_OTHER_VERSION .*newer algorithm/.test(warning));
    await client.del(name);
    await limiter.check({ ...ANN, cost: 3 });
    await limiter.usage(ANN);
    assert.deepEqual(newerAlgorithmWarnings(), []);

    await client.set(name, withNewerLimit((await client.getBuffer(name))!, rule));

    assert.equal((await limiter.usage(ANN)).limits[0]!.used, used);
    assert.equal((await limiter.check(ANN)).source, "store");
    assert.equal((await limiter.usage(ANN)).limits[0]!.used, used + 1);
    assert.equal(newerAlgorithmWarnings().length, 1, rule);
  }
});

// Gossip and peers

const VERSION_OFFSET = 2;

function newerMessage(base64: string): Buffer {
  const message = Buffer.from(base64, "base64");
  message[VERSION_OFFSET] = 255;
  return message;
}

test("gossip in a newer format is rejected, with one warning", async (context) => {
  const codes: string[] = [];
  const peer = openPeer(context, {
    address: "b",
    telemetry: { onWarning: ({ code }) => void codes.push(code) },
  });

  for (const message of readSample("gossip-messages")) await peer.receive(newerMessage(message));

  assert.deepEqual(codes, ["TIDEGATE_OTHER_VERSION"]);
});

test("saved counts of gossip in a newer format are skipped, with a warning", async (context) => {
  // A line has two fields, the first of which begins with "g", and then a message in Base64.
  const files = editCounts(readSample("gossip-files"), (line) =>
    line.replace(/(?<=^g\d+ \w+ ).*/, (message) => newerMessage(message).toString("base64")),
  );

  const node = await startWith(context, files, await aloneWithGossip());

  assert.match(
    JSON.stringify(node.log.lines),
    /gossip counts were skipped, because another version/,
  );
  assert.equal((await node.client.usage(ANN)).limits[0]!.used, 0);
});

test("a peer rejects a request of a newer kind", async () => {
  const body = Buffer.from('{"kind":"transfer"}');
  const signature = createHmac("sha256", SECRET).update("admin request").update(body).digest();
  const { serve, asked } = openAdminPeer();

  const response = Buffer.from(await serve(Buffer.concat([signature, body])));

  assert.match(response.toString(), /"error":.*transfer.* needs a newer version/);
  assert.deepEqual(asked, []);
});

// Changes, history and reports

/** Edits the head and the pages of the changes, and gives the head the checksum of the new pages. */
function editChanges(edit: Edit): DatabaseRows {
  const files = editRows(readSample("data-files"), /changes/, edit);
  const head = JSON.parse(files["meta/changes"]!);
  let checksum = 0;
  for (let id = head.first; id <= head.last; id += 1) {
    checksum = crc32(files[`changes/${id}`]!, checksum);
  }
  return { ...files, "meta/changes": JSON.stringify({ ...head, checksum }) };
}

test("a service does not start on a file of changes in a newer format", (context) => {
  const files = editChanges((text) => text.replace('"format":2', '"format":3'));
  return assert.rejects(startWith(context, files), /tidegate\.db cannot be read.*a newer version/);
});

test("an override with a newer option is reported, and not applied in part", async (context) => {
  // Change #4 of the sample blocks "eve" until 2099.
  const files = editChanges((text) => text.replace('"until":"2099', '"from":"2098","until":"2099'));

  const node = await startWith(context, files);

  assert.match((await node.status()).nodes[0]!.problems.join(), /#4 could not be applied.*from/);
  assert.equal((await node.check("eve", 1, "fixed")).allowed, true);
});

test("a change of a newer kind is reported, kept and passed on", {
  skip: withoutRedis,
}, async (context) => {
  // Change #3 of the sample gives "bob" a plan.
  const files = editChanges((text) => text.replace('"kind":"plan"', '"kind":"credit"'));
  const settings = withRedis((await redisWith(context)).url);

  // The first node has the change from its file, and the second through Redis.
  for (const nodeFiles of [files, {}]) {
    const node = await startWith(context, nodeFiles, settings);
    await eventually(() =>
      assert.match(
        JSON.stringify(node.log.lines),
        /#3 has no effect.*credit.* needs a newer version/,
      ),
    );
    assert.equal((await node.client.usage({ policy: "saas", key: "bob" })).plan, undefined);
    await eventually(() => assert.rejects(node.undo({ id: "3" }), /409 .*a newer version/));
  }
});

test("a step of history in a newer format is skipped, reported, and not replaced", async (context) => {
  const bytes = brotliCompressSync('{"format":2,"tallies":[{"policy":"added","allowed":[1,2]}]}');
  const newer = hash("sha256", bytes).slice(0, VERSION_LENGTH) + bytes.toString("base64");
  const files = editRows(readSample("data-files"), /^history/, () => newer);

  const node = await startWith(context, files);

  const { policies, gaps } = await node.history();
  assert.deepEqual(policies, []);
  assert.match(gaps.join(), /skipped, because a newer version of Tidegate wrote them/);

  // The node may add a step that the sample lacks, but must keep each step that it found.
  const stored = await node.stopAndDump();
  const historyPaths = Object.keys(files).filter((path) => path.startsWith("history"));
  assert.deepEqual(new Set(historyPaths.map((path) => stored[path])), new Set([newer]));
});

test("the status leaves out a node with a newer report, and says so", {
  skip: withoutRedis,
}, async (context) => {
  const dump = readSample("redis-of-services");
  const redis = await redisWith(context, dump);
  const node = await startWith(context, {}, withRedis(redis.url));

  await eventually(async () => {
    await redis.client.set(
      (await markRecordedNodeAlive(redis, dump)).key,
      '{"format":2,"state":{}}',
    );
    assert.match((await node.status()).degraded.join(), /runs a newer version of Tidegate/);
  });
});
