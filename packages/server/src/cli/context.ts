// The parts of the process that a command uses. main.ts passes the real ones; tests pass their own.

/** A stream to write to. */
export interface Output {
  write(text: string): unknown;
  readonly isTTY?: boolean | undefined;
  /** Width of the terminal; undefined if the output is no terminal. */
  readonly columns?: number | undefined;
}

/** What a command needs from its process. */
export interface Context {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The working directory. */
  readonly directory: string;
  readonly openStdin?: () => AsyncIterable<Uint8Array>;
  /** For results. */
  readonly stdout: Output;
  /** For errors and warnings. */
  readonly stderr: Output;
  /** Asks a question with the answers yes and no. Only in a terminal. */
  readonly confirm?: ((question: string) => Promise<boolean>) | undefined;
}

/** The exit codes of all commands. */
export const EXIT = {
  ok: 0,
  /** `check`: denied. `serve`: could not start. `simulate`: a check of the report failed. `config diff`: differs. */
  failed: 1,
  /** Wrong usage or configuration, or no response. */
  unusable: 2,
} as const;

/** Ends a command with its message and exit code 2. */
export class CommandError extends Error {
  /** The message without its remedy. */
  readonly reason: string;

  constructor(reason: string, remedy?: string) {
    super(remedy ? `${reason}${reason.endsWith(".") ? "" : "."}\n${remedy}` : reason);
    this.reason = reason;
  }
}
