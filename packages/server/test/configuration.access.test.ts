// The section `access` names the callers of the service. Each is known by a token or a TLS certificate, and has
// permissions, perhaps only for some policies. TIDEGATE_ADMIN_TOKEN adds the caller "admin". Tokens are secrets, so
// neither the configuration nor a message may contain one: each token to hide here has the word "hunter2".

import assert from "node:assert/strict";
import { test } from "vitest";
import { hashToken } from "../src/access/token.ts";
import { createConfiguration, loadConfiguration } from "../src/configuration.ts";
import { runHere } from "./cli/support.ts";
import { accepted, inDirectory, load, POLICIES, rejected } from "./config/support.ts";

const TOKEN = "hunter2-hunter2-hunter2";
const HASH = hashToken(TOKEN);
/** Returns a section `access` whose only caller, "a", has these fields. */
const accessWithCaller = (fields: string) => `access: { callers: { a: { ${fields} } } }\n`;

test("`tidegate token new` prints a new token, and a valid section for it", async () => {
  const { stdout, stderr } = await runHere(["token", "new"]);
  assert.match(stdout, /^tg_[\w-]{32}\n$/);
  assert.notEqual((await runHere(["token", "new"])).stdout, stdout);

  // The token goes to standard output, and the section to paste to standard error.
  const { access } = accepted(await load(stderr.slice(stderr.indexOf("access:")) + POLICIES));
  assert.deepEqual(access?.callers["my-team"]?.tokenHash, [hashToken(stdout.trim())]);
});

test("a caller may have several tokens, and the configuration keeps only their hashes", async () => {
  const text = accessWithCaller(
    `tokenHash: [${hashToken("old")}], tokenVariable: A, permissions: check`,
  );

  const configuration = accepted(await load(text + POLICIES, { A: `${TOKEN}\n` }));

  assert.deepEqual(configuration.access?.callers.a?.tokenHash, [hashToken("old"), HASH]);
  assert.doesNotMatch(JSON.stringify(configuration), /hunter2/);
});

test("beyond loopback, a file needs `access`, and the line in the error is enough", async () => {
  const exposed = { TIDEGATE_HOST: "::", TIDEGATE_ADMIN_TOKEN: TOKEN };
  const [problem = ""] = rejected(await load(POLICIES, exposed));
  const line = /access: \{.*\}/.exec(problem)?.[0];

  assert.match(problem, /^access must be set, because other machines can reach "::"/);
  assert.match(rejected(await load(`host: 0.0.0.0\n${POLICIES}`)).join(), /access must be set/);
  await assert.rejects(createConfiguration({ host: "::", policies: {} }), /access must be set/);

  const { access } = accepted(await load(`${line}\n${POLICIES}`, exposed));
  assert.deepEqual(access?.anonymous, { permissions: ["check", "reserve"] });
});

test("the examples, `tidegate ratelimit` and `tidegate dashboard` need no `access`", async () => {
  const environment = { TIDEGATE_HOST: "::" };
  accepted(await load(undefined, environment));

  for (const command of [{ translated: {} }, { takesNoChecks: true }]) {
    const loadIn = (directory: string) => loadConfiguration({ environment, directory, ...command });
    accepted(await inDirectory({ "tidegate.yaml": POLICIES }, loadIn));
  }
});

test("TIDEGATE_ADMIN_TOKEN leaves checks open, unless the file has `access`", async () => {
  const environment = { TIDEGATE_ADMIN_TOKEN: TOKEN };
  const callers = {
    admin: {
      tokenHash: [HASH],
      permissions: ["check", "reserve", "hold", "choose", "reset", "block", "read", "admin"],
    },
  };

  assert.deepEqual(accepted(await load(undefined, environment)).access, {
    callers,
    isDefault: true,
  });
  assert.deepEqual(accepted(await load(`access:\n${POLICIES}`, environment)).access, {
    callers,
    isDefault: false,
  });
});

const VALID_FIELDS = `tokenHash: ${HASH}, permissions: [check]`;
const WRONG_FILES: readonly {
  text: string;
  expected: RegExp;
  environment?: Record<string, string>;
}[] = [
  // The token of a caller.
  {
    text: accessWithCaller(`tokenHash: ${TOKEN}, permissions: [check]`),
    expected: /:1:38: access.callers.a.tokenHash must be "sha256:"/,
  },
  {
    text: accessWithCaller(`tokenVariable: ${TOKEN}, permissions: [check]`),
    expected: /must be the name of an environment variable/,
  },
  {
    text: accessWithCaller("tokenVariable: A, permissions: [check]"),
    expected: /names A, which must hold a token .* got nothing/,
  },
  {
    text: accessWithCaller(`${VALID_FIELDS}, token: ${TOKEN}`),
    expected: /unknown key "token" of access.callers.a/,
  },
  {
    text: accessWithCaller("permissions: [check]"),
    expected: /must have one of tokenHash, tokenVariable, certificate/,
  },

  // What a caller may do.
  { text: accessWithCaller(`tokenHash: ${HASH}`), expected: /permissions is missing/ },
  {
    text: accessWithCaller(`${VALID_FIELDS}, policies: []`),
    expected: /policies must be .* a list of at least one/,
  },
  {
    text: accessWithCaller(`${VALID_FIELDS}, policies: `),
    expected: /policies must be the name of a policy/,
  },
  {
    text: accessWithCaller(`${VALID_FIELDS}, policies: [a*b]`),
    expected: /policies\[0\] must be the name of a policy/,
  },

  // Callers that cannot be identified or told apart.
  {
    text: accessWithCaller("certificate: shop, permissions: [check]"),
    expected: /certificate needs tls.clientCa/,
  },
  {
    text: `access: { callers: { a: { ${VALID_FIELDS} }, b: { ${VALID_FIELDS} } } }\n`,
    expected: /access.callers.a uses it too/,
  },
  {
    text: `access: { callers: { local: { ${VALID_FIELDS} } } }\n`,
    expected: /access.callers.local has an invalid name/,
  },

  // Anonymous callers, and TLS.
  {
    text: "access: { anonymous: { permissions: [admin] } }\n",
    expected: /permissions\[0\] must be .* got "admin"/,
  },
  {
    text: "tls: { clientCertificate: required }\n",
    expected: /tls.clientCa must be set together with/,
  },

  // TIDEGATE_ADMIN_TOKEN.
  {
    text: "",
    expected: /TIDEGATE_ADMIN_TOKEN must hold .* got 7 of them/,
    environment: { TIDEGATE_ADMIN_TOKEN: "hunter2" },
  },
  {
    text: accessWithCaller(VALID_FIELDS),
    expected: /has the same name or token/,
    environment: { TIDEGATE_ADMIN_TOKEN: TOKEN },
  },
];

for (const { text, expected, environment } of WRONG_FILES) {
  test(`rejects without showing a token: ${expected.source}`, async () => {
    const problems = rejected(await load(text + POLICIES, environment));

    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, expected);
    assert.doesNotMatch(problems[0]!, /hunter2/);
  });
}
