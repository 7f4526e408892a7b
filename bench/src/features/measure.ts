// Measures a group of cases in turn with their plain checks, their peers, and the same cases of another checkout.

import type { Effort } from "../benchmark.ts";
import { median } from "../report/statistics.ts";
import { type Case, describeInput, withPlainChecks } from "./case.ts";
import { type Checkout, Side } from "./side.ts";
import type { Row } from "./table.ts";

/** `warmUpMs` is the most processor time that a case gets for its warm-up. */
const FULL = { warmUpMs: 2_400, rounds: 7, sliceMs: 40 };
const QUICK = { warmUpMs: 200, rounds: 3, sliceMs: 15 };

export async function measureGroup(
  cases: readonly Case[],
  effort: Effort,
  { here, other }: { readonly here: Checkout; readonly other: Checkout | undefined },
): Promise<Row[]> {
  const { warmUpMs, rounds, sliceMs } = effort.quick ? QUICK : FULL;
  const all = withPlainChecks(cases);
  const withPeer = cases.filter(({ peer }) => peer !== undefined);

  await using ours = new Side(here, false);
  await using peers = new Side(here, true);
  await using theirs = other && new Side(other, false);

  await allSettled([
    ours.verify(all),
    peers.verify(withPeer),
    ours.warmUp(all, warmUpMs),
    peers.warmUp(withPeer, warmUpMs),
    theirs?.findWorking(all).then((working) => theirs.warmUp(working, warmUpMs)),
  ]);
  for (let round = 0; round < rounds; round += 1) {
    for (const measured of all) {
      for (const side of [ours, peers, theirs]) await side?.measure(measured, sliceMs);
    }
  }

  return cases.map((measured) => {
    const { peer, plain = measured } = measured;
    const times = ours.roundsOf(measured, "us");
    const microseconds = median(times);
    // A ratio is taken within each round, so that a slow moment of the machine affects both of its sides.
    const divisorOf = (others: readonly number[]) =>
      microseconds === 0 ? median(others) : microseconds / medianRatio(times, others);
    const hasOther = theirs?.has(measured) && theirs.has(plain);
    return {
      feature: measured.feature,
      via: measured.via.name,
      input: describeInput(measured),
      microseconds,
      plainMicroseconds: divisorOf(ours.roundsOf(plain, "us")),
      peer: peer && { name: peer.name, microseconds: divisorOf(peers.roundsOf(measured, "us")) },
      target: measured.target,
      scripts: median(ours.roundsOf(measured, "scripts")),
      otherRatio: hasOther
        ? medianRatio(theirs!.roundsOf(measured, "us"), theirs!.roundsOf(plain, "us"))
        : undefined,
    };
  });
}

function medianRatio(times: readonly number[], others: readonly number[]): number {
  return median(times.map((us, round) => us / others[round]!));
}

/** Like Promise.all, but rejects only when all have ended, so that no process starts after the clean-up. */
async function allSettled(tasks: readonly unknown[]): Promise<void> {
  await Promise.allSettled(tasks);
  await Promise.all(tasks);
}
