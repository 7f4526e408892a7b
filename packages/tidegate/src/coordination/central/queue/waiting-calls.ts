// The order of the calls that wait for a store. The calls of one key are a flow. Three classes take turns, so that none
// starves:
//
//   urgent   permits, and units that go back    round robin by key
//   sparse   the first few calls of each key    newest first, so a user does not wait for an earlier batch
//   bulk     all keys with several calls        round robin by key, so a flood gets no more turns than a customer
//
// A call can be both sparse and bulk, and then takes the turn that comes first. Sources: deficit round robin (Shreedhar
// and Varghese, 1995), sparse flows (RFC 8290), and adaptive LIFO (B. Maurer, "Fail at Scale", 2015).
//
// Invariants: each call is in its flow, and a sparse one also in the sparse list. A flow is in a round robin, unless it
// has only ever had one sparse call. The calls of a flow are all urgent or none is, since its name has their purpose.

import { type Linked, LinkedList } from "../../../algorithms/state/linked-list.ts";

/** The weight up to which the calls of a key are sparse: about the requests of one page. */
const SPARSE_WEIGHT = 32;
/** The weight that each class may send in its turn. */
const QUANTUM = { urgent: 16, sparse: 12, bulk: 4 };
const NEXT_CLASS = { urgent: "sparse", sparse: "bulk", bulk: "urgent" } as const;
/** One in this many calls is the oldest instead of the newest. Otherwise, some workers of a pool would starve. */
const OLDEST_EVERY = 4;

interface WaitingCall {
  readonly weight: number;
  /** Whether it has waited for longer than its timeout. */
  readonly isOverdue: boolean;
}

interface Entry<Call> extends Linked<Entry<Call>> {
  readonly call: Call;
  /** Shared by the calls that arrived together. `first` is the oldest that still waits, and void once none does. */
  readonly group: { readonly arrival: number; first: Entry<Call> | undefined };
}

/** Calls in the order of their arrival. The newest go first, but those that arrived together keep their order. */
class Arrivals<Call extends WaitingCall> extends LinkedList<Entry<Call>> {
  #turns = 0;

  push(call: Call, arrival: number): Entry<Call> {
    const { last } = this;
    const group = last?.group.arrival === arrival ? last.group : { arrival, first: undefined };
    const entry = { call, group, before: undefined, after: undefined };
    group.first ??= entry;
    this.insertAfter(last, entry);
    return entry;
  }

  next(): Call {
    const oldest = this.first!.call;
    this.#turns += 1;
    return this.#turns % OLDEST_EVERY === 0 && oldest.isOverdue
      ? oldest
      : this.last!.group.first!.call;
  }

  override remove(entry: Entry<Call>): void {
    if (entry.group.first === entry) entry.group.first = entry.after;
    super.remove(entry);
  }
}

interface Flow<Call extends WaitingCall> extends Linked<Flow<Call>> {
  readonly name: string;
  readonly calls: Arrivals<Call>;
  weight: number;
  /** Once in a round robin, it stays there until it is empty. */
  roundRobin: LinkedList<Flow<Call>> | undefined;
}

export interface Position<Call extends WaitingCall> {
  readonly flow: Flow<Call>;
  readonly inFlow: Entry<Call>;
  readonly inSparse: Entry<Call> | undefined;
}

export class WaitingCalls<Call extends WaitingCall> {
  size = 0;
  readonly #flows = new Map<string, Flow<Call>>();
  readonly #classes = {
    urgent: new LinkedList<Flow<Call>>(),
    sparse: new Arrivals<Call>(),
    bulk: new LinkedList<Flow<Call>>(),
  };
  /** The class that has its turn, and the weight that each may still send. */
  #turn: keyof typeof QUANTUM = "urgent";
  readonly #credits = { ...QUANTUM };
  /** Equal for calls that arrive with no microtask between them. */
  #arrival = 0;
  #arriving: Promise<void> | undefined;
  #longest: Flow<Call> | undefined;

  /** The call to shed if too many wait: one of a key that has a tenth of the queue, or else an old one. */
  get victim(): Call {
    const { sparse, bulk, urgent } = this.#classes;
    const longest = this.#longest;
    if (longest && 10 * longest.weight > this.size) return longest.calls.last!.call;
    return (sparse.first ?? (bulk.first ?? urgent.first)!.calls.first!).call;
  }

  add(call: Call, name: string, isUrgent: boolean): Position<Call> {
    const { sparse, bulk, urgent } = this.#classes;
    this.#arriving ??= Promise.resolve().then(() => {
      this.#arriving = undefined;
      this.#arrival += 1;
    });
    const flow = this.#flows.get(name) ?? this.#createFlow(name);
    flow.weight += call.weight;
    this.size += 1;
    const isSparse = !isUrgent && flow.weight <= SPARSE_WEIGHT;
    const isOnlySparse = isSparse && flow.calls.first === undefined;
    if (flow.roundRobin === undefined && !isOnlySparse) {
      flow.roundRobin = isUrgent ? urgent : bulk;
      flow.roundRobin.insertAfter(flow.roundRobin.last, flow);
    }
    if (!isUrgent && flow.weight > (this.#longest?.weight ?? 0)) this.#longest = flow;
    const inSparse = isSparse ? sparse.push(call, this.#arrival) : undefined;
    return { flow, inFlow: flow.calls.push(call, this.#arrival), inSparse };
  }

  /** Returns the call whose turn it is. There must be one, and the caller must remove it. */
  next(): Call {
    const credits = this.#credits;
    while (credits[this.#turn] <= 0 || this.#classes[this.#turn].first === undefined) {
      credits[this.#turn] = Math.min(credits[this.#turn], 0) + QUANTUM[this.#turn];
      this.#turn = NEXT_CLASS[this.#turn];
    }
    if (this.#turn === "sparse") return this.#classes.sparse.next();
    const flows = this.#classes[this.#turn];
    const flow = flows.first!;
    flows.remove(flow);
    flows.insertAfter(flows.last, flow);
    return flow.calls.next();
  }

  /** Charges the present turn with a call that is sent. Calls that end without the store are free. */
  charge({ weight }: Call): void {
    this.#credits[this.#turn] -= weight;
  }

  remove({ flow, inFlow, inSparse }: Position<Call>): void {
    if (inSparse !== undefined) this.#classes.sparse.remove(inSparse);
    flow.calls.remove(inFlow);
    flow.weight -= inFlow.call.weight;
    this.size -= 1;
    if (flow.calls.first !== undefined) return;
    flow.roundRobin?.remove(flow);
    this.#flows.delete(flow.name);
  }

  #createFlow(name: string): Flow<Call> {
    const calls = new Arrivals<Call>();
    const flow = {
      name,
      calls,
      weight: 0,
      roundRobin: undefined,
      before: undefined,
      after: undefined,
    };
    this.#flows.set(name, flow);
    return flow;
  }
}
