// Some APIs have several quotas for one account, and name the one that a call has used in a header:
//
//   GitHub    X-RateLimit-Resource   such as "core", "search" or "graphql"
//   Discord   X-RateLimit-Bucket     one for a group of routes, apart for each channel, guild and webhook
//
// If such a quota is used up, only its own calls must pause. So it is paused under a key of its own, its *scope*. The
// call's route is paused too, because a process that has not called that route yet cannot name its quota.

import type { KeyRequest } from "../../limiter.ts";
import { setNewest } from "../../platform/collections.ts";
import { memoize } from "../../platform/memoize.ts";
import { sha256 } from "../../platform/sha256.ts";

export interface CallTarget {
  readonly method: string;
  readonly url: string;
}

type NamedQuota = { readonly resource: string } | { readonly bucket: string };

/** GitHub Enterprise has a prefix before these paths. The quotas of rarer routes are taken from their responses. */
const GITHUB_RESOURCES = [
  { path: /^(\/api)?\/graphql$/, resource: "graphql" },
  { path: /^(\/api\/v3)?\/search\/code$/, resource: "code_search" },
  { path: /^(\/api\/v3)?\/search\//, resource: "search" },
];

/** Discord calls this the top-level resource. That of a webhook includes its token. */
const DISCORD_RESOURCE = /\/(?:channels|guilds)\/\d+|\/webhooks\/\d+(?:\/[^/]+)?/;
/** The ids, emojis and tokens that do not change a route. */
const PARAMETER = /\/\d+(?=\/|$)|(?<=\/reactions)\/.*|(?<=\/webhooks\/\d+)\/[^/]+/g;

const MAX_KNOWN_ROUTES = 100;
const HASH_LENGTH = 16;

/** The scopes of one key. */
export class QuotaScopes {
  /** "unknown" lasts until the API has served a call, or has named a quota. */
  #api: "unknown" | "has scopes" | "has one quota" = "unknown";
  /** The quota that the API has named for a route, if the path does not show it. */
  readonly #quotaByRoute = new Map<string, NamedQuota>();

  /** Returns the keys whose pause would hold back a call. */
  listKeys({ policy, key }: KeyRequest, target: CallTarget): KeyRequest[] {
    if (this.#api === "has one quota") return [];

    const scopes = [this.find(target), nameRoute(target)];
    return scopes.map((scope) => ({ policy, key: `${key}#${scope}` }));
  }

  find(target: CallTarget): string {
    const { route, topResource, likelyResource } = readTarget(target);
    const quota = this.#quotaByRoute.get(route) ?? { resource: likelyResource };
    return "bucket" in quota ? hash(quota.bucket + topResource) : quota.resource;
  }

  /** Records the quota that a response names, if any. */
  record(target: CallTarget, headers: Headers, isServed: boolean): void {
    const quota = readNamedQuota(headers);
    if (quota === undefined) {
      if (isServed && this.#api === "unknown") this.#api = "has one quota";
      return;
    }

    this.#api = "has scopes";
    const { route, likelyResource } = readTarget(target);
    const isObvious = "resource" in quota && quota.resource === likelyResource;
    if (!isObvious) setNewest(this.#quotaByRoute, route, quota, MAX_KNOWN_ROUTES);
  }
}

/** Returns one name for all calls that are certain to share their quota. */
export function nameRoute(target: CallTarget): string {
  return readTarget(target).routeInResource;
}

export function readNamedQuota(headers: Headers): NamedQuota | undefined {
  const resource = headers.get("x-ratelimit-resource");
  const bucket = headers.get("x-ratelimit-bucket");
  if (resource !== null) return { resource };
  return bucket === null ? undefined : { bucket };
}

const readTarget = memoize(({ method, url }: CallTarget) => {
  // A `fetch` of the application may accept a relative URL.
  const { pathname } = new URL(url, "http://localhost");
  const route = hash(method.toUpperCase() + pathname.replace(PARAMETER, "/*"));
  const topResource = DISCORD_RESOURCE.exec(pathname)?.[0] ?? "";
  return {
    route,
    topResource,
    routeInResource: hash(route + topResource),
    likelyResource: GITHUB_RESOURCES.find(({ path }) => path.test(pathname))?.resource ?? "core",
  };
});

/** A path may contain a token, which must not reach the store. */
function hash(text: string): string {
  return sha256(text).slice(0, HASH_LENGTH);
}
