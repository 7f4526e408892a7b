// A cursor over the arguments of a command. Keywords match in any case, as in Redis.

export class Arguments {
  readonly #argv: readonly string[];
  /** Starts after the name of the command. */
  #position = 1;

  constructor(argv: readonly string[]) {
    this.#argv = argv;
  }

  get remaining(): number {
    return this.#argv.length - this.#position;
  }

  peek(): string | undefined {
    return this.#argv[this.#position];
  }

  /** Consumes the next argument. Check `remaining` first. */
  take(): string {
    const argument = this.#argv[this.#position]!;
    this.#position += 1;
    return argument;
  }

  /** Consumes the keyword if it is next, and returns whether it was. */
  takeFlag(keyword: string): boolean {
    if (this.peek()?.toUpperCase() !== keyword) return false;
    this.#position += 1;
    return true;
  }

  /** Consumes the keyword and its value if both are next, and returns the value. */
  takeOption(keyword: string): string | undefined {
    if (this.remaining < 2) return undefined;
    return this.takeFlag(keyword) ? this.take() : undefined;
  }
}
