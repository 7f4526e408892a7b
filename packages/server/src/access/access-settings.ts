// The section `access`, and the tokens in environment variables. The settings keep only hashes of tokens, and no
// problem shows a value that could be a token.

import {
  describeProblem,
  didYouMean,
  formatPath,
  HAS_PLACEHOLDER,
  hasPlaceholder,
  show,
} from "tidegate/internal/options";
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
import {
  ANONYMOUS,
  createCaller,
  type Grant,
  LOCAL,
  PERMISSIONS,
  type Permission,
} from "./caller.ts";
import { hashToken } from "./token.ts";

/** The variable with a token that has all permissions. */
export const ADMIN_TOKEN_VARIABLE = "TIDEGATE_ADMIN_TOKEN";

/**
 * The permissions of anonymous callers if the file has no `access`. The others could lift a limit or lock a key out.
 */
export const OPEN_GRANT: Grant = { permissions: ["check", "hold"] };
/** The same in the place of envoyproxy/ratelimit, whose HTTP port is open, but cannot lift a limit. */
const CHECK_GRANT: Grant = { permissions: ["check"] };

const ANONYMOUS_PERMISSIONS = PERMISSIONS.filter(
  (permission) => permission !== "read" && permission !== "admin",
);
const MIN_TOKEN = 16;
const CALLER = "{ tokenVariable: SHOP_TOKEN, permissions: [check] }";

const grant = (permissions: readonly Permission[]) => ({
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
  section({ ...credentials, ...grant(PERMISSIONS) }, CALLER),
  (value, report) => {
    const keys = Object.keys(credentials);
    if (!keys.some((key) => key in value))
      report({ path: [], wrong: `must have one of ${keys.join(", ")}`, atKey: true });
  },
);

const callerName = text(
  `1 to 64 letters, digits or "_.@-", but neither "${ANONYMOUS}" nor "${LOCAL}"`,
  new RegExp(`^(?!(${ANONYMOUS}|${LOCAL})$)[\\w.@-]{1,64}$`),
);

const entries = {
  anonymous: optional(section(grant(ANONYMOUS_PERMISSIONS), "{ permissions: [check, hold] }"), {
    description: "the permissions of every caller, with or without credentials",
  }),
  callers: optional(named(callerName, caller, `{ shop: ${CALLER} }`), {
    default: {},
    description: "the callers by name. Each credential alone identifies its caller",
  }),
};

const schema = {
  access: optional(section(entries, `{ callers: { shop: ${CALLER} } }`), {
    reloads: true,
    description: "[callers, their tokens and their permissions](access.md)",
    otherwise: "checks are open",
  }),
};

/** After the load, `tokenHash` also has the hashes of the tokens of `tokenVariable`. */
export type AccessSettings = SectionOf<typeof schema>;
type Callers = SectionOf<typeof entries>["callers"];

/** Whether the file has the section `access`. TIDEGATE_ADMIN_TOKEN alone does not count. */
export function hasOwnAccess({ access }: AccessSettings): boolean {
  return access !== undefined && ![OPEN_GRANT, CHECK_GRANT].includes(access.anonymous!);
}

export const accessFeature = {
  schema,
  complete({ access }, loading) {
    const callers = readTokens(access?.callers ?? {}, loading);
    const admin = readAdminToken(callers, loading);
    const anonymous = loading.sources.translated ? CHECK_GRANT : OPEN_GRANT;
    if (access === undefined && admin === undefined && anonymous === OPEN_GRANT) return {};
    return { access: { ...(access ?? { anonymous }), callers: { ...callers, ...admin } } };
  },
  check({ access, policies }, loading) {
    for (const [name, { certificate }] of Object.entries(access?.callers ?? {})) {
      if (certificate === undefined || loading.isSet("tls.clientCa")) continue;
      const wrong =
        "needs tls.clientCa: set it to the certificate file of the CA that signs client certificates";
      loading.report(["access", "callers", name, "certificate"], { wrong });
    }
    if (loading.isSet("envoy.xds") || loading.isSet("applications")) return;
    const names = Object.keys(policies);
    for (const [name, settings] of Object.entries({
      ...access?.callers,
      anonymous: access?.anonymous,
    })) {
      for (const pattern of settings?.policies ?? []) {
        const { may } = createCaller(name, [{ permissions: ["check"], policies: [pattern] }]);
        if (names.some((policy) => may("check", policy))) continue;
        const sentence = `access: ${show(pattern)} in the policies of ${name} matches no policy of the file`;
        loading.unused.push(
          describeProblem({ path: [], sentence, remedy: didYouMean(pattern, names) }),
        );
      }
    }
  },
} satisfies Feature<AccessSettings & { readonly policies: object }>;

/** Adds the hashes of the tokens in variables. Reports a credential that two callers have. */
function readTokens(callers: Callers, loading: Loading): Callers {
  const owners = new Map<string, string>();
  const read = Object.entries(callers).map(([name, settings]) => {
    const path = ["access", "callers", name];
    const hashes = (settings.tokenVariable ?? []).flatMap((variable) => {
      const { hash, wrong } = readToken(loading.sources.environment[variable]);
      if (wrong)
        loading.report([...path, "tokenVariable"], { wrong: `names ${variable}, which ${wrong}` });
      return hash ?? [];
    });
    const { tokenHash = [], certificate = [] } = settings;
    for (const [key, all] of Object.entries({ tokenHash, tokenVariable: hashes, certificate })) {
      for (const credential of all) {
        const owner = owners.get(credential) ?? formatPath(path);
        if (owner === formatPath(path)) owners.set(credential, owner);
        else
          loading.report([...path, key], {
            wrong: `must be unique, but ${owner} uses it too`,
          });
      }
    }
    return [name, { ...settings, tokenHash: [...tokenHash, ...hashes] }];
  });
  return Object.fromEntries(read);
}

/** Returns the caller "admin" if TIDEGATE_ADMIN_TOKEN is set. */
function readAdminToken(callers: Callers, loading: Loading): Callers | undefined {
  const token = loading.sources.environment[ADMIN_TOKEN_VARIABLE]?.trim();
  if (!token) return undefined;
  const { hash = "", wrong } = readToken(token);
  if (wrong) loading.report(ADMIN_TOKEN_VARIABLE, { wrong });
  for (const [name, { tokenHash }] of Object.entries(callers)) {
    if (name !== "admin" && !tokenHash?.includes(hash)) continue;
    const wrong = `adds the caller "admin", but access.callers.${name} has the same name or token: remove one of them`;
    loading.report(ADMIN_TOKEN_VARIABLE, { wrong }, ["access", "callers", name]);
  }
  return { admin: { tokenHash: [hash], permissions: PERMISSIONS } };
}

function readToken(value = ""): { readonly hash?: string; readonly wrong?: string } {
  const token = value.trim();
  if (hasPlaceholder(token)) return { wrong: `${HAS_PLACEHOLDER}; set it to the token itself` };
  const isPrintable = /^[!-~]*$/.test(token);
  if (isPrintable && token.length >= MIN_TOKEN) return { hash: hashToken(token) };
  const got =
    token === "" ? "nothing" : isPrintable ? `${token.length} of them` : "other characters";
  const expected = `a token of at least ${MIN_TOKEN} ASCII characters without spaces`;
  return { wrong: `must hold ${expected}, got ${got}; \`tidegate token new\` makes one` };
}
