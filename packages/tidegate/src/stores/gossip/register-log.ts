// The registers of a node, by id and in the order of their versions.

/** The fields of a register that the log reads and sets. */
interface LoggedRegister {
  readonly id: number;
  /** The version written with names. */
  readonly namedAt: number;
  /** Index of the last entry, and of the last one with names; -1 if there is none. */
  logIndex: number;
  namedLogIndex: number;
}

const LEAST_CAPACITY = 64;
const STRUCK_OUT = -1;

/**
 * The writes of one node, in typed arrays, which cost the garbage collector nothing. A register has up to two entries:
 * its last write, and its last write with names. A message may end between the two, and must not lose the names. Older
 * entries are struck out, so that readers skip them.
 */
export class RegisterLog<R extends LoggedRegister> {
  readonly #registers: RegistersById<R>;
  #ids = new Float64Array(LEAST_CAPACITY);
  #versions = new Float64Array(LEAST_CAPACITY);
  #length = 0;
  #struck = 0;

  constructor(registers: RegistersById<R>) {
    this.#registers = registers;
  }

  /** Adds a register. The version must be the highest so far. */
  append(register: R, version: number): void {
    const isNamed = register.namedAt === version;
    if (register.logIndex !== register.namedLogIndex) this.#strike(register.logIndex);
    if (isNamed) this.#strike(register.namedLogIndex);
    if (this.#length === this.#ids.length) this.#makeRoom();
    const index = this.#length;
    this.#length += 1;
    this.#ids[index] = register.id;
    this.#versions[index] = version;
    register.logIndex = index;
    if (isNamed) register.namedLogIndex = index;
  }

  /** Removes a register. */
  remove(register: R): void {
    if (register.logIndex !== register.namedLogIndex) this.#strike(register.logIndex);
    this.#strike(register.namedLogIndex);
    register.logIndex = -1;
    register.namedLogIndex = -1;
  }

  /** Removes all registers. */
  clear(): void {
    for (const register of this.#registers.all()) {
      register.logIndex = -1;
      register.namedLogIndex = -1;
    }
    this.#length = 0;
    this.#struck = 0;
  }

  /**
   * Passes the registers after a version to `visit`, in order, until it returns false.
   * @returns the version of the last register for which it returned true; undefined if it never returned false.
   */
  visitAfter(version: number, visit: (register: R, at: number) => boolean): number | undefined {
    let last = version;
    for (let index = this.#firstAfter(version); index < this.#length; index += 1) {
      const register = this.#at(index);
      if (register === undefined) continue;
      const at = this.#versions[index]!;
      if (!visit(register, at)) return last;
      last = at;
    }
    return undefined;
  }

  #at(index: number): R | undefined {
    const id = this.#ids[index]!;
    return id === STRUCK_OUT ? undefined : this.#registers.find(id);
  }

  #firstAfter(version: number): number {
    let low = 0;
    let high = this.#length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#versions[middle]! > version) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  #strike(index: number): void {
    if (index < 0) return;
    this.#ids[index] = STRUCK_OUT;
    this.#struck += 1;
  }

  /** Removes the entries that are struck out. The new capacity is two to four times the number of the others. */
  #makeRoom(): void {
    const live = this.#length - this.#struck;
    const capacity = Math.max(2 ** Math.ceil(Math.log2(2 * live + 1)), LEAST_CAPACITY);
    const ids = capacity === this.#ids.length ? this.#ids : new Float64Array(capacity);
    const versions = ids === this.#ids ? this.#versions : new Float64Array(capacity);
    let to = 0;
    for (let from = 0; from < this.#length; from += 1) {
      const register = this.#at(from);
      if (register === undefined) continue;
      if (register.namedLogIndex === from) register.namedLogIndex = to;
      if (register.logIndex === from) register.logIndex = to;
      ids[to] = register.id;
      versions[to] = this.#versions[from]!;
      to += 1;
    }
    this.#ids = ids;
    this.#versions = versions;
    this.#length = to;
    this.#struck = 0;
  }
}

/** Small, because a forged message may use ids that are far apart, each of which takes a whole page. */
const PAGE_SIZE = 32;

interface Page<R> {
  readonly registers: (R | undefined)[];
  count: number;
}

/**
 * The registers of one node by id. Ids are consecutive, and each round writes them in a similar order. So small pages
 * keep neighbours together in memory; a map would scatter them.
 */
export class RegistersById<R extends LoggedRegister> {
  readonly #pages = new Map<number, Page<R>>();
  #last: Page<R> | undefined;
  #lastNumber = -1;
  size = 0;

  find(id: number): R | undefined {
    return this.#pageOf(id)?.registers[id % PAGE_SIZE];
  }

  set(register: R): void {
    const { id } = register;
    let page = this.#pageOf(id);
    if (page === undefined) {
      page = { registers: new Array(PAGE_SIZE).fill(undefined), count: 0 };
      this.#pages.set(Math.floor(id / PAGE_SIZE), page);
      this.#lastNumber = -1;
    }
    const index = id % PAGE_SIZE;
    if (page.registers[index] === undefined) {
      page.count += 1;
      this.size += 1;
    }
    page.registers[index] = register;
  }

  delete(register: R): void {
    const { id } = register;
    const page = this.#pageOf(id);
    if (page?.registers[id % PAGE_SIZE] !== register) return;
    page.registers[id % PAGE_SIZE] = undefined;
    page.count -= 1;
    this.size -= 1;
    if (page.count > 0) return;
    this.#pages.delete(Math.floor(id / PAGE_SIZE));
    this.#lastNumber = -1;
  }

  *all(): Generator<R> {
    for (const { registers } of this.#pages.values()) {
      for (const register of registers) if (register !== undefined) yield register;
    }
  }

  #pageOf(id: number): Page<R> | undefined {
    const number = Math.floor(id / PAGE_SIZE);
    if (number === this.#lastNumber) return this.#last;
    this.#lastNumber = number;
    this.#last = this.#pages.get(number);
    return this.#last;
  }
}
