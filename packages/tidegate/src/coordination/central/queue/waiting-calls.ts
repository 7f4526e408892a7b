// Orders the calls that wait for a busy store, so that a flood on one key cannot starve the others. The calls of one
// key are a *flow*. Three classes take turns:
//
//   urgent   calls that free or keep units      round robin by flow
//   sparse   the first few calls of each flow   newest first, so that a user does not wait for an earlier batch
//   bulk     all flows with several calls       round robin by flow, so that a flood gets no more turns than a customer
//
// A call can be both sparse and bulk, and then takes the turn that comes first. Its *weight* is its work for the
// store, as a number of plain checks. The sparse class follows RFC 8290.

import { type Linked, LinkedList } from "../../../algorithms/state/linked-list.ts";
import { Arrivals, type Entry, type WaitingCall } from "./arrivals.ts";
import { type CallClass, ClassTurns } from "./class-turns.ts";

/** The calls of a flow are sparse up to this weight, which is about the requests of one web page. */
const SPARSE_WEIGHT = 32;
/** A flow is taken for a flood if this many like it would outweigh the number of waiting calls. */
const FLOOD_FACTOR = 10;

interface Flow<Call extends WaitingCall> extends Linked<Flow<Call>> {
  readonly name: string;
  readonly calls: Arrivals<Call>;
  weight: number;
  /** The round robin that the flow has joined, if any. It stays there until it is empty. */
  roundRobin: LinkedList<Flow<Call>> | undefined;
}

/** The place of a call in each list, so that it can be removed without a search. */
export interface Position<Call extends WaitingCall> {
  readonly flow: Flow<Call>;
  readonly inFlow: Entry<Call>;
  readonly inSparse: Entry<Call> | undefined;
}

interface Positioned<Call extends WaitingCall> extends WaitingCall {
  /** Undefined unless the call is waiting. */
  position: Position<Call> | undefined;
}

export class WaitingCalls<Call extends Positioned<Call>> {
  readonly #flows = new Map<string, Flow<Call>>();
  readonly #classes = {
    urgent: new LinkedList<Flow<Call>>(),
    sparse: new Arrivals<Call>(),
    bulk: new LinkedList<Flow<Call>>(),
  };
  readonly #turns = new ClassTurns(this.#classes);
  #size = 0;
  /** The heaviest flow that is not urgent. It is an estimate, because only add() updates it. */
  #heaviest: Flow<Call> | undefined;

  /** Calls that arrive with no microtask between them have arrived together, and share this id. */
  #groupId = 0;
  #isGroupOpen = false;

  get size(): number {
    return this.#size;
  }

  /** The calls with one `flowName` must either all be urgent, or none. */
  add(call: Call, flowName: string, isUrgent: boolean): void {
    if (!this.#isGroupOpen) this.#openGroup();

    const flow = this.#flows.get(flowName) ?? this.#createFlow(flowName);
    flow.weight += call.weight;
    this.#size += 1;
    if (!isUrgent && flow.weight > (this.#heaviest?.weight ?? 0)) this.#heaviest = flow;

    const { sparse, bulk, urgent } = this.#classes;
    const isSparse = !isUrgent && flow.weight <= SPARSE_WEIGHT;
    const hasEarlierCalls = flow.calls.first !== undefined;
    if (isUrgent) joinRoundRobin(flow, urgent);
    else if (hasEarlierCalls || !isSparse) joinRoundRobin(flow, bulk);

    const inSparse = isSparse ? sparse.push(call, this.#groupId) : undefined;
    const inFlow = flow.calls.push(call, this.#groupId);
    call.position = { flow, inFlow, inSparse };
  }

  /** Removes a call, if it is waiting. */
  delete(call: Call): void {
    if (call.position === undefined) return;
    const { flow, inFlow, inSparse } = call.position;
    call.position = undefined;

    if (inSparse !== undefined) this.#classes.sparse.remove(inSparse);
    flow.calls.remove(inFlow);
    flow.weight -= call.weight;
    this.#size -= 1;

    if (flow.calls.first === undefined) {
      flow.roundRobin?.remove(flow);
      this.#flows.delete(flow.name);
    }
  }

  /** Removes and returns the call whose turn it is. A call must be waiting. */
  takeNext(): Call {
    const callClass = this.#turns.advance();
    const call = this.#pickFrom(callClass);
    this.delete(call);
    return call;
  }

  /** Charges the call from takeNext() to its class, if it is sent. One that ends without the store costs nothing. */
  chargeTurn({ weight }: Call): void {
    this.#turns.charge(weight);
  }

  /** Removes and returns the call to shed if too many wait. A call must be waiting. */
  takeVictim(): Call {
    const call = this.#findVictim();
    this.delete(call);
    return call;
  }

  #pickFrom(callClass: CallClass): Call {
    if (callClass === "sparse") return this.#classes.sparse.pickNext();

    // Round robin: serve the first flow, and move it to the end.
    const flows = this.#classes[callClass];
    const flow = flows.first!;
    flows.remove(flow);
    flows.insertAfter(flows.last, flow);
    return flow.calls.pickNext();
  }

  #findVictim(): Call {
    // A flow that fills a tenth of the queue is most likely the flood, and loses its newest call.
    const heaviest = this.#heaviest;
    if (heaviest !== undefined && FLOOD_FACTOR * heaviest.weight > this.#size) {
      return heaviest.calls.last!.call;
    }

    // Otherwise an old call goes, and an urgent one only as the last resort.
    const { sparse, bulk, urgent } = this.#classes;
    const oldest = sparse.first ?? bulk.first?.calls.first ?? urgent.first?.calls.first;
    return oldest!.call;
  }

  #openGroup(): void {
    this.#isGroupOpen = true;
    Promise.resolve().then(() => {
      this.#isGroupOpen = false;
      this.#groupId += 1;
    });
  }

  #createFlow(name: string): Flow<Call> {
    const flow = {
      name,
      calls: new Arrivals<Call>(),
      weight: 0,
      roundRobin: undefined,
      before: undefined,
      after: undefined,
    };
    this.#flows.set(name, flow);
    return flow;
  }
}

function joinRoundRobin<Call extends WaitingCall>(
  flow: Flow<Call>,
  flows: LinkedList<Flow<Call>>,
): void {
  if (flow.roundRobin !== undefined) return;

  flow.roundRobin = flows;
  flows.insertAfter(flows.last, flow);
}
