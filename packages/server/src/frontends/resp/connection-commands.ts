// The commands that Redis clients send when they connect, and to test a connection.

import { readVersion } from "../../base/version.ts";
import type { RespCommand } from "./command.ts";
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

const hello: RespCommand = ([, version, ...options], client) => {
  if (version !== undefined && version !== "2" && version !== "3")
    return failure("NOPROTO The version must be 2 or 3.");
  while (options.length > 0) {
    const option = options.shift()!.toUpperCase();
    if (option === "SETNAME" && options.shift() !== undefined) continue;
    const [, token] = options.splice(0, 2);
    if (option !== "AUTH" || token === undefined)
      return failure("ERR usage: HELLO [2|3 [AUTH user token] [SETNAME name]]");
    if (!client.authenticate(token)) return WRONG_TOKEN;
  }
  if (version !== undefined) client.protocol = version === "3" ? 3 : 2;
  const fields = Object.entries({
    server: bulk("tidegate"),
    version: bulk(REDIS_VERSION),
    proto: integer(client.protocol),
    id: integer(0),
    mode: bulk("standalone"),
    role: bulk("master"),
    modules: "*0\r\n",
  });
  const head = client.protocol === 3 ? `%${fields.length}` : `*${2 * fields.length}`;
  return `${head}\r\n${fields.map(([name, value]) => bulk(name) + value).join("")}`;
};

export const CONNECTION_COMMANDS: Readonly<Record<string, RespCommand>> = {
  HELLO: hello,
  AUTH(parts, client) {
    if (parts.length < 2 || parts.length > 3) return failure("ERR usage: AUTH [user] token");
    return client.authenticate(parts.at(-1)!) ? OK : WRONG_TOKEN;
  },
  PING: ([, text]) => (text === undefined ? "+PONG\r\n" : bulk(text)),
  ECHO: (parts) => (parts.length === 2 ? bulk(parts[1]!) : failure("ERR usage: ECHO message")),
  INFO: () => bulk(INFO),
  SELECT: ([, database]) => (database === "0" ? OK : failure("ERR Tidegate has only database 0.")),
  CLIENT: ([, name = ""]) =>
    /^set(name|info)$/i.test(name)
      ? OK
      : failure("ERR unknown subcommand; CLIENT has SETNAME and SETINFO."),
  QUIT: () => OK,
};
