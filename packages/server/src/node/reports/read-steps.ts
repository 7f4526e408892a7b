// Reads the steps of the history for a range, and adds up those of all nodes. A step is the traffic and the events of
// one interval. With Redis, all nodes write to the same steps. Gossip peers each keep their own.

import {
  addSteps,
  addTallies,
  emptyTally,
  type LivePolicies,
  type PeerAnswers,
  type PolicyTally,
  type Recorder,
  type Step,
  type StepPage,
  unpack,
} from "tidegate-control";
import { inSlices, type Timers } from "tidegate-control/base";
import type { ServiceNode } from "../service-node.ts";
import { HASHED_KEY } from "./search-keys.ts";

/** Steps in one call to Redis or to a peer. */
const PAGE_STEPS = 24;

/** Returns a step for each start, with the policies that are shown, and sentences about missing data. */
export async function readSteps(
  node: ServiceNode,
  recorder: Recorder,
  page: StepPage,
  isShown: (policy: string) => boolean,
): Promise<{ steps: Step[]; gaps: string[]; hasReadAll: boolean }> {
  const { steps, gaps, isStoreAnswering } = await sumSteps(node, recorder, page, isShown);
  const hasReadAll = gaps.length === 0;
  if (isStoreAnswering) gaps.push(...(await describeFailedWrites(recorder)));
  return { steps, gaps, hasReadAll };
}

/** Like readSteps(), but its gaps are only those of this read. That saves a call to the store. */
export async function sumSteps(
  { control, peerSteps, timers }: ServiceNode,
  recorder: Recorder,
  { stepMs, starts }: StepPage,
  isShown: (policy: string) => boolean,
): Promise<{ steps: Step[]; gaps: string[]; isStoreAnswering: boolean }> {
  const steps: Step[] = [];
  const gaps: string[] = [];

  // After a failure, we do not ask the store or that peer again: each further page would wait for a timeout.
  let isStoreAnswering = true;
  const silentPeers = new Set<string>();

  for (let first = 0; first < starts.length; first += PAGE_STEPS) {
    const page = { stepMs, starts: starts.slice(first, first + PAGE_STEPS) };
    const [local, peers] = await Promise.all([
      recorder.read(page, isStoreAnswering),
      peerSteps(page, silentPeers),
    ]);

    if (local.failure !== undefined) {
      isStoreAnswering = false;
      gaps.push(
        `The history shows only the last few minutes on this node, because ${local.failure}.`,
      );
    }
    for (const [name, stepsOfPeer] of peers) {
      if (stepsOfPeer === undefined) silentPeers.add(name);
    }

    for (const step of await sumPage(local.steps, peers, isShown, timers)) {
      steps.push({
        ...step,
        tallies: step.tallies.map((tally) => hashKeys(tally, control.policies)),
      });
    }
  }

  for (const name of silentPeers) {
    gaps.push(`Node ${name} does not answer; its history is missing here.`);
  }
  return { steps, gaps, isStoreAnswering };
}

/** Adds up the steps with the same start. The answer of each peer has its steps in the same order, compressed. */
async function sumPage(
  localSteps: readonly Step[],
  peers: PeerAnswers<readonly string[]>,
  isShown: (policy: string) => boolean,
  timers: Timers,
): Promise<Step[]> {
  const sums: Step[] = [];
  for (const [index, localStep] of localSteps.entries()) {
    const stepOfEachPeer = Array.from(
      peers.values(),
      (stepsOfPeer) => stepsOfPeer?.[index] ?? null,
    );
    const distinct = await withPeerSteps(localStep, stepOfEachPeer);
    const shown = distinct.map((step) => keepPolicies(step, isShown));
    sums.push(await inSlices(addSteps(shown), timers));
  }
  return sums;
}

/**
 * A step lists its writers: the runs of nodes whose traffic it includes. Peers that share a directory return the same
 * step, so one is left out if we have any of its writers already.
 */
async function withPeerSteps(
  local: Step,
  stepOfEachPeer: readonly (string | null)[],
): Promise<Step[]> {
  const steps = [local];
  for (const packed of stepOfEachPeer) {
    const step = await unpack(packed);
    const knownWriters = new Set(steps.flatMap(({ writers }) => writers.map(([writer]) => writer)));
    if (!step.writers.some(([writer]) => knownWriters.has(writer))) steps.push(step);
  }
  return steps;
}

function keepPolicies(step: Step, isShown: (policy: string) => boolean): Step {
  return { ...step, tallies: step.tallies.filter(({ policy }) => isShown(policy)) };
}

/** Version 0.1 has recorded credentials as they are. They are shown as hashes, together with their later traffic. */
function hashKeys(tally: PolicyTally, policies: LivePolicies): PolicyTally {
  const hasher = policies.hasherOf(tally.policy);
  if (hasher === undefined) return tally;

  const keys = tally.keys.map((keyTally) =>
    HASHED_KEY.test(keyTally.key) ? keyTally : { ...keyTally, key: hasher.ofKey(keyTally.key) },
  );
  const isUnchanged = keys.every(({ key }, index) => key === tally.keys[index]!.key);
  return isUnchanged ? tally : addTallies([emptyTally(tally.policy), { ...tally, keys }]);
}

async function describeFailedWrites(recorder: Recorder): Promise<string[]> {
  // If the store has no room, no node can write. That says more than a failure of this node alone.
  const shortage = await recorder.findShortage();
  if (shortage !== undefined) {
    return [`Recent requests and denials may be missing, because ${shortage}.`];
  }
  if (recorder.failure !== undefined) {
    return [`This node could not save its recent history, because ${recorder.failure}.`];
  }
  return [];
}
