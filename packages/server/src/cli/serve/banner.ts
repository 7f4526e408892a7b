// The banner of `tidegate serve`: the addresses, the policies, and commands to paste that send a first request.

import { formatPeerAddress } from "tidegate/internal/options";
import { ANONYMOUS, createCaller } from "../../access/caller.ts";
import type { Configuration } from "../../configuration.ts";
import type { Service } from "../../service.ts";
import {
  describeAccess,
  describePeers,
  describeRules,
  describeStore,
  writeTable,
} from "../summary.ts";

/** The contents of a banner. */
export interface BannerFacts {
  readonly version: string;
  readonly addresses: Service["addresses"];
  readonly configuration: Configuration;
  /** The configuration file; undefined if there is none. */
  readonly file: string | undefined;
  readonly storeAnswers: boolean;
  /** Whether the service cannot write to its folder in the data directory. */
  readonly isUnwritable?: boolean;
  /** Whether --port chose the ports. Other commands cannot find those by themselves. */
  readonly hasPortOption?: boolean;
}

const MINIMAL_FILE = `
    policies:
      api:
        limits:
          - { algorithm: token-bucket, capacity: 100, refill: 10/s }
`;

/** Returns the banner. It contains no password. */
export function writeBanner(facts: BannerFacts): string {
  const { addresses, configuration, file } = facts;
  const { http, grpc, admin } = addresses;
  if (http === undefined) return writeDashboardBanner(facts);
  const policy =
    "login" in configuration.policies
      ? "login"
      : (Object.keys(configuration.policies)[0] ?? "POLICY");
  const body = `{"policy":"${policy}","key":"user:42"}`;
  const scheme = configuration.tls.cert === undefined ? "http" : "https";
  const flags = formatCredentialFlags(configuration, policy);
  const url = `${scheme}://${authority(http)}`;
  const down = facts.storeAnswers
    ? ""
    : ", not reachable yet (see the log): until then, each policy follows its onStoreFailure";
  const table = writeTable([
    ["HTTP", [url, ...(configuration.socket ? [`unix:${configuration.socket}`] : [])]],
    ["gRPC", [authority(grpc)]],
    ["Admin", [`${scheme}://${authority(admin)} (dashboard)`]],
    ["Metrics", [`${scheme}://${authority(admin)}/metrics`]],
    ["Store", [`${describeStore(configuration, facts.isUnwritable)}${down}`]],
    ...describeAccess(configuration),
    ...describePeers(configuration, addresses.peers?.port),
    ...describeRules(
      configuration,
      (frontend) => addresses[frontend] && authority(addresses[frontend]),
    ),
    ["From", [file ?? "no file: example policies"]],
  ]);
  const plain = configuration.tls.cert ? "" : " -plaintext";
  const ask = [
    `curl -sw '\\n'${flags} ${quoteHost(url)}/v1/check -H 'content-type: application/json' -d '${body}'`,
    `grpcurl${plain}${flags} -d '${body}' ${quoteHost(authority(grpc))} tidegate.v1.RateLimiter/CheckLimit`,
  ];
  const hint =
    file === undefined
      ? `\n  To serve your own limits, write them to tidegate.yaml. They apply at once:\n${MINIMAL_FILE}`
      : "";
  const invitation =
    file === undefined ? "Send a request. The sixth in a row is denied:" : "Send a request:";
  return (
    `\n  Tidegate ${facts.version} is listening.\n\n${table}${describePortVariables(facts)}\n` +
    `  ${invitation}\n\n${ask.map((line) => `    ${line}\n`).join("")}${hint}\n  Ctrl-C stops it.\n\n`
  );
}

function writeDashboardBanner(facts: BannerFacts): string {
  const { version, addresses, configuration, file, storeAnswers } = facts;
  const down = storeAnswers ? "" : ", not reachable yet (see the log)";
  const table = writeTable([
    ["Open", [`${configuration.tls.cert ? "https" : "http"}://${authority(addresses.admin)}`]],
    ["Redis", [describeStore(configuration) + down]],
    ["Prefix", [configuration.redis.prefix]],
    ...describeAccess(configuration, { onlyAdminPort: true }),
    ["From", file ? [file] : []],
  ]);
  return `
  The dashboard of Tidegate ${version} is listening.

${table}${describePortVariables(facts)}
  An application appears when it joins, with the same Redis and prefix:

    await joinDashboard(limiter); // from the package tidegate-dashboard-agent

  Ctrl-C stops the dashboard. Changes you made in it still apply.

`;
}

function describePortVariables({ hasPortOption, addresses: { http, admin } }: BannerFacts): string {
  if (!hasPortOption) return "";
  return `
  Before you use commands such as \`tidegate top\` in another terminal, run this there:

    export ${http ? `TIDEGATE_HTTP_PORT=${http.port} ` : ""}TIDEGATE_ADMIN_PORT=${admin.port}
`;
}

/** Returns the options of curl and grpcurl for credentials, with the variables that the commands of Tidegate read. */
function formatCredentialFlags({ access, tls }: Configuration, policy: string): string {
  const anonymous = createCaller(ANONYMOUS, access?.anonymous ? [access.anonymous] : []);
  const hasTokens = Object.values(access?.callers ?? {}).some((caller) => caller.tokenHash?.length);
  const needsCertificate = tls.clientCa && (tls.clientCertificate !== "optional" || !hasTokens);
  return [
    tls.cert ? ' --cacert "$TIDEGATE_CA"' : "",
    needsCertificate ? ' --cert "$TIDEGATE_CERT" --key "$TIDEGATE_KEY"' : "",
    hasTokens && !anonymous.may("check", policy)
      ? ' -H "authorization: Bearer $TIDEGATE_TOKEN"'
      : "",
  ].join("");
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
