// Measures cases that have the same plain check, with their peers, in turn.

import { HERE } from "../against/checkout.ts";
import type { Effort } from "../benchmark.ts";
import { type Contender, startContender } from "../process/contender.ts";
import { TRIAL_VARIABLE } from "../process/trial.ts";
import { median } from "../report/statistics.ts";
import { type Case, describeInput, titleOf } from "./case.ts";
import type { Servers } from "./servers.ts";
import type { Row } from "./table.ts";

const FILE = new URL("./contender.ts", import.meta.url);
const FULL = { warmUpMs: 300, rounds: 5, sliceMs: 50 };
const QUICK = { warmUpMs: 100, rounds: 3, sliceMs: 15 };
/** A warm-up often waits for its server, so three keep two cores busy. */
const WARM_UPS_AT_ONCE = 3;

export interface Checkout {
  readonly path: string;
  readonly servers: Servers;
}

/** A case of one checkout, or its peer. */
interface Entry {
  readonly measured: Case;
  readonly checkout: Checkout;
  readonly isPeer: boolean;
}

type Result = Record<string, number>;

function nameOf({ measured, checkout, isPeer }: Entry): string {
  return `${titleOf(measured)} | ${isPeer ? measured.peer!.name : checkout.path}`;
}

export async function measureGroup(
  cases: readonly Case[],
  { quick }: Effort,
  here: Checkout,
  other: Checkout | undefined,
): Promise<Row[]> {
  const entryOf = (measured: Case, checkout: Checkout, isPeer = false) => ({
    measured,
    checkout,
    isPeer,
  });
  const plain = cases[0]!.plain ?? cases[0]!;
  const ours = [plain, ...cases.filter((measured) => titleOf(measured) !== titleOf(plain))];
  const peers = cases.filter(({ peer }) => peer).map((measured) => entryOf(measured, here, true));

  const verified = await Promise.all([
    verify([...ours.map((measured) => entryOf(measured, here)), ...peers]),
    other === undefined ? [] : verify(ours.map((measured) => entryOf(measured, other))),
  ]);
  const results = await measureEntries(verified.flat(), quick ? QUICK : FULL);
  const figureOf = (entry: Entry, figure = "us") => {
    const rounds = results.get(nameOf(entry));
    return rounds && median(rounds.map((round) => round[figure]!));
  };

  return cases.map((measured) => {
    const otherUs = other && figureOf(entryOf(measured, other));
    const otherPlainUs = other && figureOf(entryOf(plain, other));
    return {
      feature: measured.feature,
      via: measured.via.name,
      input: describeInput(measured),
      microseconds: figureOf(entryOf(measured, here))!,
      plainMicroseconds: figureOf(entryOf(plain, here))!,
      peer: measured.peer && {
        name: measured.peer.name,
        microseconds: figureOf(entryOf(measured, here, true))!,
      },
      target: measured.target,
      scripts: figureOf(entryOf(measured, here), "scripts"),
      otherRatio: otherUs && otherPlainUs && otherUs / otherPlainUs,
    };
  });
}

/**
 * Runs the trials of one checkout in one process. Returns the entries that have passed.
 * @throws if an entry of this checkout fails. Another checkout may lack the feature.
 */
async function verify(entries: readonly Entry[]): Promise<Entry[]> {
  const { path } = entries[0]!.checkout;
  const env = { ...process.env, [TRIAL_VARIABLE]: "1" };
  const trials = await startContender("trials", FILE, [path], env);
  const passed: Entry[] = [];
  try {
    for (const entry of entries) {
      try {
        await ask(trials, entry, await describe(entry));
        passed.push(entry);
      } catch (error) {
        if (path === HERE) throw error;
        console.error(`Left empty: ${(error as Error).message.split("\n")[0]}`);
      }
    }
  } finally {
    await trials.stop();
  }
  return passed;
}

/** Returns the rounds of each entry, by its name. Only the warm-ups run side by side. */
async function measureEntries(
  entries: readonly Entry[],
  { warmUpMs, rounds, sliceMs }: typeof FULL,
): Promise<Map<string, Result[]>> {
  const contenders = new Map<Entry, Contender>();
  const waiting = [...entries];
  async function warmUpInTurn(): Promise<void> {
    for (let entry = waiting.shift(); entry !== undefined; entry = waiting.shift()) {
      const contender = await startContender(nameOf(entry), FILE, [entry.checkout.path]);
      contenders.set(entry, contender);
      await ask(contender, entry, { ...(await describe(entry)), warmUpMs });
    }
  }

  try {
    const warmUps = await Promise.allSettled(
      Array.from({ length: WARM_UPS_AT_ONCE }, warmUpInTurn),
    );
    for (const warmUp of warmUps) if (warmUp.status === "rejected") throw warmUp.reason;

    const results = new Map(entries.map((entry): [string, Result[]] => [nameOf(entry), []]));
    for (let round = 0; round < rounds; round += 1) {
      for (const entry of entries) {
        results.get(nameOf(entry))!.push(await ask(contenders.get(entry)!, entry, { sliceMs }));
      }
    }
    return results;
  } finally {
    await Promise.all([...contenders.values()].map((contender) => contender.stop()));
  }
}

async function describe({ measured, checkout, isPeer }: Entry) {
  const { server } = measured.via;
  return {
    title: titleOf(measured),
    isPeer,
    server: server && (await checkout.servers.get(server)),
  };
}

function ask(
  contender: Contender,
  entry: Entry,
  request: Record<string, unknown>,
): Promise<Result> {
  return contender.measure(request).catch((error: Error) => {
    throw new Error(`${nameOf(entry)}: ${error.message}`);
  });
}
