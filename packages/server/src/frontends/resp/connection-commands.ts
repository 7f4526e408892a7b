// The commands that Redis clients send when they connect, and to test a connection. QUIT and the commands of
// transactions are in command-runner.ts.

import { readVersion } from "../../base/version.ts";
import type { RespClient, RespCommand } from "./command.ts";
import { bulk, failure, integer, OK } from "./replies.ts";

/** Clients choose features by this version. It is the first with RESP3. */
const REDIS_VERSION = "6.0.0";
const WRONG_TOKEN = failure(
  "WRONGPASS The token is unknown, or the connection lacks a required client certificate.",
);
const INFO = [
  "# Server",
  `redis_version:${REDIS_VERSION}`,
  "redis_mode:standalone",
  "server_name:tidegate",
  `tidegate_version:${readVersion()}`,
  "loading:0",
  "role:master",
  "",
].join("\r\n");

export const CONNECTION_COMMANDS: Readonly<Record<string, RespCommand>> = {
  HELLO: hello,

  AUTH([, ...args], client) {
    // The user is ignored.
    const token = args.at(-1);
    if (token === undefined || args.length > 2) return failure("ERR usage: AUTH [user] token");
    return client.authenticate(token) ? OK : WRONG_TOKEN;
  },

  PING: ([, message]) => (message === undefined ? "+PONG\r\n" : bulk(message)),

  ECHO([, message, ...extra]) {
    if (message === undefined || extra.length > 0) return failure("ERR usage: ECHO message");
    return bulk(message);
  },

  INFO: () => bulk(INFO),

  SELECT: ([, database]) => (database === "0" ? OK : failure("ERR Tidegate has only database 0.")),

  CLIENT([, subcommand = ""]) {
    if (/^set(name|info)$/i.test(subcommand)) return OK;
    return failure("ERR unknown subcommand; CLIENT has SETNAME and SETINFO.");
  },
};

/** Authenticates the client, switches the version of the protocol, and describes the server. */
function hello([, version, ...options]: readonly string[], client: RespClient): string {
  if (version !== undefined && version !== "2" && version !== "3") {
    return failure("NOPROTO The version must be 2 or 3.");
  }

  while (options.length > 0) {
    const option = options.shift()?.toUpperCase();
    if (option === "SETNAME" && options.length > 0) {
      // The name is ignored.
      options.shift();
      continue;
    }

    const [_user, token] = options.splice(0, 2);
    if (option !== "AUTH" || token === undefined) {
      return failure("ERR usage: HELLO [2|3 [AUTH user token] [SETNAME name]]");
    }
    if (!client.authenticate(token)) return WRONG_TOKEN;
  }

  if (version !== undefined) client.protocol = version === "3" ? 3 : 2;
  return describeServer(client.protocol);
}

function describeServer(protocol: 2 | 3): string {
  const fields = Object.entries({
    server: bulk("tidegate"),
    version: bulk(REDIS_VERSION),
    proto: integer(protocol),
    id: integer(0),
    mode: bulk("standalone"),
    role: bulk("master"),
    modules: "*0\r\n",
  });

  // RESP2 has no maps, so it gets an array of names and values.
  const header = protocol === 3 ? `%${fields.length}` : `*${2 * fields.length}`;
  return `${header}\r\n${fields.map(([name, value]) => bulk(name) + value).join("")}`;
}
