// Merges the policies that applications have published in Redis. A version is the code of an application at one time.
// Several versions may define a policy: during a deployment, or if applications share its name.

import { isDeepStrictEqual } from "node:util";
import { PUBLISH_EVERY_MS, type PublishedPolicy, type PublishedVersion } from "tidegate-control";

/** A version has stopped if it has missed two heartbeats. */
const SILENCE_MS = 2.5 * PUBLISH_EVERY_MS;

export function isRunning({ silentMs }: PublishedVersion): boolean {
  return silentMs <= SILENCE_MS;
}

/** @param versions newest first. */
export function mergePolicies(versions: readonly PublishedVersion[]): Map<string, PublishedPolicy> {
  const names = new Set(versions.flatMap(({ policies }) => Object.keys(policies)));
  const published = new Map<string, PublishedPolicy>();

  for (const name of names) {
    const owners = findOwners(versions.filter(({ policies }) => Object.hasOwn(policies, name)));
    const options = owners[0]!.policies[name]!;
    published.set(name, {
      options,
      applications: [...new Set(owners.map(({ application }) => application))],
      regions: [...new Set(owners.map(({ region = "" }) => region))],
      isRunning: owners.some(isRunning),
      differs: owners.some(({ policies }) => !isDeepStrictEqual(policies[name], options)),
      hasHashTag: owners.some(({ hasHashTag }) => hasHashTag),
      setsOverrides: owners.some(({ setsOverrides }) => setsOverrides.includes(name)),
    });
  }
  return published;
}

/**
 * Returns the versions that define a policy: those that are running. The policy stays after its last process, which may
 * be a job that runs again. It then belongs to the newest of the versions that stopped last.
 */
function findOwners(versions: readonly PublishedVersion[]): PublishedVersion[] {
  const running = versions.filter(isRunning);
  if (running.length > 0) return running;

  const minSilentMs = Math.min(...versions.map(({ silentMs }) => silentMs));
  return versions.filter(({ silentMs }) => silentMs <= minSilentMs + SILENCE_MS).slice(0, 1);
}
