// The error for a port that cannot be listened on.

import { TidegateError } from "tidegate";
import { messageOf } from "tidegate/internal/platform";

/** An address to listen on. */
export interface Address {
  readonly host: string;
  /** 0 takes any free port. */
  readonly port: number;
}

/** A port and the settings that choose it. */
export interface PortSettings extends Address {
  /** Its purpose, such as "HTTP". */
  readonly name: string;
  /** The path of the port's setting, such as "ports.http". */
  readonly setting: string;
  /** The path of the host's setting. Default: "host". */
  readonly hostSetting?: string;
  /** Whether other processes of the same user may listen there too. */
  readonly reusePort?: boolean;
  /** A further sentence for the error, if the port is in use. */
  readonly adviceIfInUse?: string;
}

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: "another program already listens there",
  EACCES: "permission denied (ports below 1024 need elevated privileges)",
};

/** Has the code INVALID_OPTION, and the setting of the port as its field. */
export class ListenError extends TidegateError {
  readonly #port: PortSettings;

  constructor(port: PortSettings, cause: unknown) {
    super("INVALID_OPTION", describe(port, cause, String), { field: port.setting, cause });
    this.#port = port;
  }

  /** Returns the message with other names for the settings, such as their environment variables. */
  describe(nameOf: (setting: string) => string): string {
    return describe(this.#port, this.cause, nameOf);
  }
}

function describe(
  { name, host, port, setting, hostSetting = "host", adviceIfInUse }: PortSettings,
  cause: unknown,
  nameOf: (setting: string) => string,
): string {
  const { code = "" } = cause as NodeJS.ErrnoException;
  if (code === "ENOTSUP")
    return `this system cannot share ports; leave out ${nameOf("reusePort")}.`;
  const remedy = ["EADDRNOTAVAIL", "ENOTFOUND", "EAI_AGAIN"].includes(code)
    ? `Set ${nameOf(hostSetting)} to an address of this machine.`
    : `Stop that program, or choose another port with ${nameOf(setting)} (0: any free port).`;
  const reason = REASONS[code] ?? messageOf(cause);
  const advice = code === "EADDRINUSE" && adviceIfInUse ? `\n${adviceIfInUse}` : "";
  return `cannot listen on port ${port} of ${host} for ${name}: ${reason}.\n${remedy}${advice}`;
}
