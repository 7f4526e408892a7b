// Turns the faults of faults.ts into tests of one store.
//
// The store's test file supplies a site, which is an empty store with the means to disturb it, and a cause for each
// fault. One further test compares the faults and causes with the store's column in docs/store-faults.md.

import assert from "node:assert/strict";
import type { Store } from "tidegate";
import { runAtMost } from "tidegate-test-support/run-at-most";
import { extendTimeouts } from "tidegate-test-support/timeouts";
import { describe, type TestContext, test } from "vitest";
import { read } from "../../tidy/repository-files.ts";
import { FAULTS, type Fault } from "./faults.ts";
import { Scene } from "./scene.ts";
import { useVirtualTime } from "./time.ts";

type Name = keyof typeof FAULTS;
type EffectOf<Key extends Name> = (typeof FAULTS)[Key] extends Fault<infer Effect> ? Effect : never;

/** A test outside the suite, for a fault that needs the limiter in another process. */
interface Elsewhere {
  readonly file: string;
  readonly test: string;
}

/** For each fault: a function that causes it, the reason why its rule does not apply, or its test elsewhere. */
export type Causes<Site> = {
  readonly [Key in Name]:
    | ((site: Site) => EffectOf<Key> | Promise<EffectOf<Key>>)
    | string
    | Elsewhere;
};

interface SuiteOptions {
  /** The tags of the faults that take seconds, such as `["long"]`. */
  readonly slowTags?: string[];
  /** True for a store without a server. It runs on virtual time, so waiting costs nothing. */
  readonly isInProcess?: boolean;
}

/** @param start starts an empty store for one test. */
export function faultSuite<Site extends { createStore(): Store }>(
  store: string,
  start: (context: TestContext) => Site | Promise<Site>,
  causes: Causes<Site>,
  { slowTags = [], isInProcess = false }: SuiteOptions = {},
): void {
  const rows = (Object.keys(FAULTS) as Name[]).map((name) => ({
    ...(FAULTS[name] as Fault<unknown>),
    cause: causes[name],
  }));

  const waitsInRealTime = ({ pace }: (typeof rows)[number]) => pace === "waits" && !isInProcess;

  function addTest(row: (typeof rows)[number]): void {
    const { title, pace, run, cause } = row;
    if (typeof cause !== "function") return;

    const tags = pace === "waits" || pace === "heavy" ? slowTags : [];
    test(`${store}: ${title}`, { tags }, async (context) => {
      if (isInProcess) useVirtualTime();
      else if (pace === "patient") context.onTestFinished(extendTimeouts());

      const site = await start(context);
      const scene = new Scene(site.createStore);
      await run(scene, async () => cause(site)).finally(() => scene.close());
    });
  }

  // Faults that mostly wait run side by side, and the others one at a time.
  for (const row of rows) if (!waitsInRealTime(row)) addTest(row);
  if (!isInProcess) {
    describe(`${store}: faults that take seconds`, { concurrent: true }, () => {
      runAtMost(4);
      for (const row of rows.filter(waitsInRealTime)) addTest(row);
    });
  }

  test(`${store}: the table of the docs matches the suite`, () => {
    const tested = rows.map(({ title, rule, cause }) => ({
      title,
      rule,
      cell: typeof cause === "string" ? cause : "✓",
    }));
    assert.deepEqual(readDocumentedFaults(store), tested);

    for (const { cause } of rows) {
      const isTestedElsewhere = typeof cause === "object";
      if (isTestedElsewhere) assert.ok(read(cause.file).includes(cause.test), cause.test);
    }
  });
}

/** Returns each row of the page's tables: the fault, its rule, and the cell in the column of this store. */
function readDocumentedFaults(store: string) {
  // The text of each row, without the bars at its ends.
  const lines = read("docs/store-faults.md").match(/(?<=^\| ).*(?= \|$)/gm)!;
  const [head, ...body] = lines.map((line) => line.split(" | "));
  const column = head!.indexOf(store);

  // Each table repeats the head of the first.
  const rows = body.filter((cells) => cells[0] !== head![0]);
  return rows.map((cells) => ({ title: cells[0], rule: cells[1], cell: cells[column] }));
}
