// The section `access`: the callers, their credentials and their permissions. The settings keep only hashes of tokens,
// and no problem shows a value that could be a token.

import { describeProblem, didYouMean, show } from "tidegate/internal/options";
import {
  convert,
  described,
  named,
  oneOrMany,
  optional,
  refine,
  type SectionOf,
  secret,
  section,
  text,
  word,
} from "tidegate-schema";
import type { Feature, Loading } from "../config/loading.ts";
import type { ListenSettings } from "../net/listen-settings.ts";
import {
  ANONYMOUS,
  type Grant,
  LOCAL,
  matchesPattern,
  PERMISSIONS,
  type Permission,
} from "./caller.ts";
import { addVariableTokens, readAdminToken } from "./environment-tokens.ts";
import { isLoopback } from "./request-origin.ts";
import { requiresCertificate, type TlsSettings } from "./tls-settings.ts";

// If the file has no `access`, anonymous callers get one of the next three grants.

/** For a service that only trusted callers can reach. */
const TRUSTED_GRANT: Grant = { permissions: ["check", "hold"] };
/** For the example policies, if strangers can reach them. They must not undo a count, or lock a key out. */
const PUBLIC_GRANT: Grant = { permissions: ["check", "reserve"] };
/** For `tidegate ratelimit`. Like envoyproxy/ratelimit, that command is open to all, but takes no refunds. */
const CHECK_GRANT: Grant = { permissions: ["check"] };

const ANONYMOUS_PERMISSIONS = PERMISSIONS.filter(
  (permission) => permission !== "read" && permission !== "admin",
);
const TRUSTED_NETWORK = "access: { anonymous: { permissions: [check, reserve] } }";
const CALLER_EXAMPLE = "{ tokenVariable: SHOP_TOKEN, permissions: [check] }";

/** The keys of a grant that may have these permissions. */
const grantEntries = (permissions: readonly Permission[]) => ({
  permissions: described(oneOrMany(word(permissions)), `some of ${permissions.join(", ")}`),
  policies: optional(
    oneOrMany(text('the name of a policy, or a prefix such as "shop-*"', /^(?!$)[\w.-]*\*?$/)),
    { description: "names of policies, or prefixes that end with `*`", otherwise: "all" },
  ),
});

const hash = text(
  '"sha256:" and 64 hexadecimal digits, as `tidegate token new` prints it, not the token itself',
  /^[Ss][Hh][Aa]256:[\dA-Fa-f]{64}$/,
);
const variable = text(
  "the name of an environment variable in capitals, such as SHOP_TOKEN, not the token itself",
  /^[A-Z_][A-Z\d_]*$/,
);

const credentials = {
  tokenHash: optional(oneOrMany(convert(secret(hash), (value) => value.toLowerCase())), {
    description: "hashes of tokens, as `tidegate token new` prints them",
  }),
  tokenVariable: optional(oneOrMany(secret(variable, "write only the name")), {
    description: "names of environment variables that hold tokens",
  }),
  certificate: optional(
    oneOrMany(text("one whole name in a certificate, such as shop.example.org", /^[^,="*]+$/)),
    { description: "names in client certificates" },
  ),
};

const caller = refine(
  section({ ...credentials, ...grantEntries(PERMISSIONS) }, CALLER_EXAMPLE),
  (value, report) => {
    const keys = Object.keys(credentials);
    if (!keys.some((key) => key in value)) {
      report({ path: [], wrong: `must have one of ${keys.join(", ")}`, atKey: true });
    }
  },
);

const callerName = text(
  `1 to 64 letters, digits or "_.@-", but neither "${ANONYMOUS}" nor "${LOCAL}"`,
  new RegExp(`^(?!(${ANONYMOUS}|${LOCAL})$)[\\w.@-]{1,64}$`),
);

const entries = {
  anonymous: optional(
    section(grantEntries(ANONYMOUS_PERMISSIONS), "{ permissions: [check, hold] }"),
    {
      description: "the permissions of every caller, with or without credentials",
    },
  ),
  callers: optional(named(callerName, caller, `{ shop: ${CALLER_EXAMPLE} }`), {
    default: {},
    description: "the callers by name. Each credential alone identifies its caller",
  }),
};

const schema = {
  access: optional(section(entries, `{ callers: { shop: ${CALLER_EXAMPLE} } }`), {
    reloads: true,
    description: "[callers, their tokens and their permissions](access.md)",
    otherwise: "checks are open, and `host` must be a loopback address",
  }),
};

/** After the load, `tokenHash` also has the hashes of the tokens of `tokenVariable`. */
export type AccessSettings = SectionOf<typeof schema> & {
  /** `isDefault` is set by the load: it is true if the file has no `access`, and the load has supplied one. */
  readonly access?: { readonly isDefault?: boolean } | undefined;
};
type Callers = SectionOf<typeof entries>["callers"];

/** Whether the file has the section `access`. TIDEGATE_ADMIN_TOKEN alone does not count. */
export function hasOwnAccess({ access }: AccessSettings): boolean {
  return access !== undefined && access.isDefault !== true;
}

/** The settings that decide who can reach the service. A reload does not change them. */
export type Exposure = TlsSettings & Pick<ListenSettings, "host">;

/** Returns the permissions of callers without credentials; undefined if they have none. */
export function findAnonymousGrant(
  settings: AccessSettings,
  exposure: Exposure,
): Grant | undefined {
  const { access } = settings;
  if (hasOwnAccess(settings)) return access?.anonymous;

  return access?.anonymous ?? (admitsStrangers(exposure) ? PUBLIC_GRANT : TRUSTED_GRANT);
}

function admitsStrangers(exposure: Exposure): boolean {
  return !isLoopback(exposure.host) && !requiresCertificate(exposure);
}

export const accessFeature = {
  schema,
  complete: completeAccess,
  check(settings, loading) {
    const { access, policies } = settings;
    requireOwnAccess(settings, loading);
    checkCertificateCallers(access?.callers ?? {}, loading);

    // With xDS or applications, further policies arrive at run time.
    const hasAllPolicies = !loading.isSet("envoy.xds") && !loading.isSet("applications");
    if (hasAllPolicies) warnOfUnmatchedPatterns(access, Object.keys(policies), loading);
  },
} satisfies Feature<AccessSettings & Exposure & { readonly policies: object }>;

/** Adds the tokens from the environment, and the permissions of anonymous callers of `tidegate ratelimit`. */
function completeAccess({ access }: AccessSettings, loading: Loading): Partial<AccessSettings> {
  const callers = addVariableTokens(access?.callers ?? {}, loading);
  const admin = readAdminToken(callers, loading);
  const allCallers = { ...callers, ...admin };

  if (access !== undefined) return { access: { ...access, callers: allCallers, isDefault: false } };

  const isRatelimitCommand = loading.sources.translated !== undefined;
  if (isRatelimitCommand)
    return { access: { anonymous: CHECK_GRANT, callers: allCallers, isDefault: true } };

  return admin === undefined ? {} : { access: { callers: allCallers, isDefault: true } };
}

/**
 * Even `check` lets a stranger use up any key's limit, and add units to a bill. The service refuses to start, instead
 * of answering 401, because proxies allow requests after an error: an upgrade would switch their limits off.
 */
function requireOwnAccess(settings: AccessSettings & Exposure, loading: Loading): void {
  const { isBuiltIn, translated, takesNoChecks } = loading.sources;
  const isExempt = isBuiltIn || takesNoChecks || translated !== undefined;
  if (isExempt || loading.isSet("access") || !admitsStrangers(settings)) return;

  const wrong = `must be set, because other machines can reach ${show(settings.host)}`;
  const remedy = `list your callers as in docs/access.md, or if you trust the whole network, add ${TRUSTED_NETWORK}`;
  loading.report("access", { wrong, remedy }, "host");
}

function checkCertificateCallers(callers: Callers, loading: Loading): void {
  if (loading.isSet("tls.clientCa")) return;

  const wrong =
    "needs tls.clientCa: set it to the certificate file of the CA that signs client certificates";
  for (const [name, { certificate }] of Object.entries(callers)) {
    if (certificate === undefined) continue;
    loading.report(["access", "callers", name, "certificate"], { wrong });
  }
}

function warnOfUnmatchedPatterns(
  access: AccessSettings["access"],
  policyNames: string[],
  loading: Loading,
): void {
  const grants = { ...access?.callers, anonymous: access?.anonymous };
  for (const [name, grant] of Object.entries(grants)) {
    for (const pattern of grant?.policies ?? []) {
      if (policyNames.some((policy) => matchesPattern(pattern, policy))) continue;

      const sentence = `access: ${show(pattern)} in the policies of ${name} matches no policy of the file`;
      const remedy = didYouMean(pattern, policyNames);
      loading.unused.push(describeProblem({ path: [], sentence, remedy }));
    }
  }
}
