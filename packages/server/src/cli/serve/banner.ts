// The banner of `tidegate serve`: the addresses, the policies, and commands to paste that send a first request.

import { formatPeerAddress } from "tidegate/internal/options";
import { findAnonymousGrant } from "../../access/access-settings.ts";
import { ANONYMOUS, createCaller } from "../../access/caller.ts";
import type { Configuration } from "../../configuration.ts";
import type { Service } from "../../service.ts";
import {
  describeAccess,
  describePeers,
  describePoliciesAndFrontends,
  describeStore,
} from "../summary.ts";
import { writeTable } from "../table.ts";

/** The contents of a banner. */
export interface BannerFacts {
  readonly version: string;
  readonly addresses: Service["addresses"];
  /** The token that the service has created. A configured token is never shown. */
  readonly adminToken?: string | undefined;
  readonly configuration: Configuration;
  /** The configuration file; undefined if there is none. */
  readonly file: string | undefined;
  readonly storeAnswers: boolean;
  /** Whether the service cannot write to its folder in the data directory. */
  readonly isUnwritable?: boolean;
  /** Whether --port chose the ports. Other commands cannot find those by themselves. */
  readonly hasPortOption?: boolean;
}

/** The example policy "login" allows five requests. */
const EXAMPLE_INVITATION = "  Send a request. The sixth in a row is denied:\n";
const OWN_LIMITS_HINT = [
  "  To serve your own limits, write them to tidegate.yaml. They apply at once:\n",
  `    policies:
      api:
        limits:
          - { algorithm: token-bucket, capacity: 100, refill: 10/s }
`,
];

/** Returns the banner. Its only secret is the link to the dashboard. */
export function writeBanner(facts: BannerFacts): string {
  // `tidegate dashboard` has only the admin port.
  return facts.addresses.http === undefined
    ? writeDashboardBanner(facts)
    : writeServiceBanner(facts);
}

function writeServiceBanner(facts: BannerFacts): string {
  const hasExamples = facts.file === undefined;
  const { curl, grpcurl } = writeExampleCommands(facts);

  return joinParagraphs([
    `  Tidegate ${facts.version} is listening.\n`,
    writeServiceTable(facts),
    ...describePortVariables(facts),
    hasExamples ? EXAMPLE_INVITATION : "  Send a request:\n",
    `    ${curl}\n    ${grpcurl}\n`,
    ...(hasExamples ? OWN_LIMITS_HINT : []),
    "  Ctrl-C stops it.\n",
  ]);
}

/** Puts a blank line before, between and after the paragraphs. Each must end with a line break. */
function joinParagraphs(paragraphs: readonly string[]): string {
  return `\n${paragraphs.join("\n")}\n`;
}

function writeServiceTable(facts: BannerFacts): string {
  const { addresses, configuration, file } = facts;
  const httpUrl = urlOf(addresses.http, configuration);
  const adminUrl = urlOf(addresses.admin, configuration);
  const down = facts.storeAnswers
    ? ""
    : ", not reachable yet (see the log): until then, each policy follows its onStoreFailure";

  return writeTable([
    ["HTTP", configuration.socket ? [httpUrl, `unix:${configuration.socket}`] : [httpUrl]],
    ["gRPC", [authority(addresses.grpc)]],
    ["Admin", [`${signInLink(adminUrl, facts.adminToken)} (dashboard)`]],
    ["Metrics", [`${adminUrl}/metrics`]],
    ["Store", [`${describeStore(configuration, facts.isUnwritable)}${down}`]],
    ...describeAccess(configuration),
    ...describePeers(configuration, addresses.peers?.port),
    ...describePoliciesAndFrontends(configuration, (frontend) => {
      const address = addresses[frontend];
      return address === undefined ? undefined : authority(address);
    }),
    ["From", [file ?? "no file: example policies"]],
  ]);
}

function writeExampleCommands({ addresses, configuration }: BannerFacts) {
  // Among the example policies, "login" is the one that denies soon.
  const names = Object.keys(configuration.policies);
  const policy = names.includes("login") ? "login" : (names[0] ?? "POLICY");
  const body = `{"policy":"${policy}","key":"user:42"}`;

  const flags = formatCredentialFlags(configuration, policy);
  const plaintext = configuration.tls.cert ? "" : " -plaintext";
  const httpUrl = quoteHost(urlOf(addresses.http, configuration));
  const grpcAddress = quoteHost(authority(addresses.grpc));
  return {
    curl: `curl -sw '\\n'${flags} ${httpUrl}/v1/check -H 'content-type: application/json' -d '${body}'`,
    grpcurl: `grpcurl${plaintext}${flags} -d '${body}' ${grpcAddress} tidegate.v1.RateLimiter/CheckLimit`,
  };
}

function writeDashboardBanner(facts: BannerFacts): string {
  const { version, addresses, configuration, file, storeAnswers } = facts;
  const down = storeAnswers ? "" : ", not reachable yet (see the log)";
  const table = writeTable([
    ["Open", [signInLink(urlOf(addresses.admin, configuration), facts.adminToken)]],
    ["Redis", [describeStore(configuration) + down]],
    ["Prefix", [configuration.redis.prefix]],
    ...describeAccess(configuration, { onlyAdminPort: true }),
    ["From", file ? [file] : []],
  ]);
  return joinParagraphs([
    `  The dashboard of Tidegate ${version} is listening.\n`,
    table,
    ...describePortVariables(facts),
    "  An application appears when it joins, with the same Redis and prefix:\n",
    "    await joinDashboard(limiter); // from the package tidegate-dashboard-agent\n",
    "  Ctrl-C stops the dashboard. Changes you made in it still apply.\n",
  ]);
}

/** Returns no paragraphs unless --port chose the ports. */
function describePortVariables({ hasPortOption, addresses }: BannerFacts): string[] {
  if (!hasPortOption) return [];

  const httpVariable = addresses.http ? `TIDEGATE_HTTP_PORT=${addresses.http.port} ` : "";
  return [
    "  Before you use commands such as `tidegate top` in another terminal, run this there:\n",
    `    export ${httpVariable}TIDEGATE_ADMIN_PORT=${addresses.admin.port}\n`,
  ];
}

/** Returns the options of curl and grpcurl for credentials, with the variables that the commands of Tidegate read. */
function formatCredentialFlags(configuration: Configuration, policy: string): string {
  const { access, tls } = configuration;
  const grant = findAnonymousGrant(configuration, configuration);
  const anonymous = createCaller(ANONYMOUS, grant ? [grant] : []);
  const hasTokens = Object.values(access?.callers ?? {}).some((caller) => caller.tokenHash?.length);
  // An optional certificate is left out if a token can identify the caller.
  const needsCertificate = tls.clientCa && (tls.clientCertificate !== "optional" || !hasTokens);
  const needsToken = hasTokens && !anonymous.may("check", policy);

  let flags = "";
  if (tls.cert) flags += ' --cacert "$TIDEGATE_CA"';
  if (needsCertificate) flags += ' --cert "$TIDEGATE_CERT" --key "$TIDEGATE_KEY"';
  if (needsToken) flags += ' -H "authorization: Bearer $TIDEGATE_TOKEN"';
  return flags;
}

/** The token is in the fragment, which a browser does not send, so it appears in no proxy's log. */
export function signInLink(adminUrl: string, token: string | undefined): string {
  return token === undefined ? adminUrl : `${adminUrl}/#token=${encodeURIComponent(token)}`;
}

function urlOf(address: Service["addresses"]["http"], { tls }: Configuration): string {
  return `${tls.cert ? "https" : "http"}://${authority(address)}`;
}

/**
 * Formats an address for callers on this machine. Replaces 0.0.0.0 and "::", which mean all addresses of the machine.
 */
export function authority({ host, port }: Service["addresses"]["http"]): string {
  if (host === "0.0.0.0") return `127.0.0.1:${port}`;
  if (host === "::") return `localhost:${port}`;
  return formatPeerAddress({ host, port });
}

/** Quotes text with brackets, because shells expand them. */
function quoteHost(text: string): string {
  return text.includes("[") ? `'${text}'` : text;
}
