// Follows the policies that applications publish in Redis. Every service does, so that it does not mistake their
// changes for those of a removed policy. Only one with `applications: true` shows them.

import { isDeepStrictEqual } from "node:util";
import { messageOf } from "tidegate/internal/platform";
import type { RedisCommands } from "tidegate/internal/redis";
import {
  type Follower,
  fingerprintOf,
  NO_POLICIES,
  PUBLISH_EVERY_MS,
  PublicationReader,
  type PublishedPolicy,
  type PublishedVersion,
} from "tidegate-control";
import { type Timers, withoutOverlap } from "tidegate-control/base";
import { listFirstNames } from "../base/words.ts";
import type { HistorySettings } from "./history/history-settings.ts";
import type { NodeSettings } from "./node-settings.ts";

/** A version has stopped if it has missed two heartbeats. */
const SILENCE_MS = 2.5 * PUBLISH_EVERY_MS;
const MAX_PROBLEMS = 20;
const HASHED =
  "the applications hash their keys in the history; to look one up here, set history.keys: hashed and their " +
  "TIDEGATE_HISTORY_SECRET";

/** Returns a function that stops it. */
export function followApplications(
  redis: RedisCommands,
  { applications: isShown = false, redis: { prefix }, history }: NodeSettings & HistorySettings,
  { control: { policies, problems, changes }, timers }: { control: Follower; timers: Timers },
): () => void {
  const reader = new PublicationReader(redis, prefix, isShown ? history : {});
  let applied = { state: "", inForce: {} };
  let failures = 0;
  let { secret } = changes.log;
  async function update(): Promise<void> {
    // The connection may lead to another deployment by now.
    if (isShown && changes.log.home) await changes.catchUp();
    if (changes.guard.isForeign) return;
    if (secret !== changes.log.secret) reader.forgetVersions();
    secret = changes.log.secret;
    const { versions, unreadable, history: shared } = await reader.read();
    const canLookUp =
      history.keys === "hashed" && fingerprintOf(history.secret) === shared.fingerprint;
    if (shared.keys === "hashed" && !canLookUp) unreadable.push(HASHED);
    versions.sort((first, second) => second.startMs - first.startMs);
    const running = versions.map((version) => [version.digest, isRunning(version)]);
    const state = JSON.stringify([running, unreadable, failures]);
    failures = 0;
    // A reload may have removed a policy of the file that hid a published one.
    const { inForce } = policies;
    if (state === applied.state && inForce === applied.inForce) return;
    const published = mergePolicies(versions);
    // For a dashboard without a file, an unknown policy may be that of a service.
    const isAlone = isShown && policies.fileHash === NO_POLICIES;
    const isForeign = (name: string) => published.has(name) || isAlone;
    const rejected = await policies.setPublished(published, { isShown, isForeign });
    const differences = [...published].filter(([, code]) => code.differs).map(describeDifference);
    const all = [...unreadable, ...rejected, ...differences];
    if (isShown) problems.set("applications", all.slice(0, MAX_PROBLEMS));
    applied = { state, inForce };
  }
  const poll = withoutOverlap(() =>
    update().catch((error) => {
      failures += 1;
      if (!isShown && failures === 3 && applied.state === "")
        void policies.setPublished(new Map(), { isShown, isForeign: () => false });
      // A short failure is no problem, and an outage is reported as that of the sync.
      if (isShown && failures > 10 && problems.of("sync").length === 0)
        problems.set("applications", [`cannot read the applications: ${messageOf(error)}`]);
    }),
  );
  // Until the first answer, or the third failure in a plain service, any policy may be that of an application.
  void policies.setPublished(new Map(), { isShown, isForeign: () => true });
  void poll();
  return timers.every(isShown ? 1_000 : 5_000, poll);
}

const isRunning = ({ silentMs }: PublishedVersion) => silentMs <= SILENCE_MS;

/** A policy stays after its last process, which may be a job that runs again. The newest version must be first. */
function mergePolicies(versions: readonly PublishedVersion[]): Map<string, PublishedPolicy> {
  const published = new Map<string, PublishedPolicy>();
  for (const name of new Set(versions.flatMap(({ policies }) => Object.keys(policies)))) {
    const all = versions.filter(({ policies }) => Object.hasOwn(policies, name));
    const minMs = Math.min(...all.map(({ silentMs }) => silentMs));
    const last = all.find(({ silentMs }) => silentMs <= minMs + SILENCE_MS)!;
    const owners = all.some(isRunning) ? all.filter(isRunning) : [last];
    const options = owners[0]!.policies[name]!;
    published.set(name, {
      options,
      applications: [...new Set(owners.map(({ application }) => application))],
      regions: [...new Set(owners.map(({ region = "" }) => region))],
      isRunning: all.some(isRunning),
      differs: owners.some(({ policies }) => !isDeepStrictEqual(policies[name], options)),
      hasHashTag: owners.some(({ hasHashTag }) => hasHashTag),
      setsOverrides: owners.some(({ setsOverrides }) => setsOverrides.includes(name)),
    });
  }
  return published;
}

function describeDifference([name, { applications }]: [string, PublishedPolicy]): string {
  return applications.length === 1
    ? `the processes of ${applications[0]} have different versions of \`${name}\` in their code, as during a ` +
        "deployment; each follows its own, and the newest is shown"
    : `${listFirstNames(applications)} define \`${name}\` differently, but share its counts and changes; ` +
        `showing the version from ${applications[0]}; rename one policy, or give each application its own prefix`;
}
