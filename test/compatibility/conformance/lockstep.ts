/** Sends each call to two servers at once, waits for both responses, and stops at the first difference. */
import { type Answer, type Call, type Caller, type Response, revisionOf, sendCall } from './call.ts';
import { areEqual } from './comparable.ts';
import { printable } from './printable.ts';
import type { History } from './range-generator.ts';

const shownCallsBefore = 8;
/** With more keys than this, etcd leaves the order of equally sorted keys unspecified. */
const manyKeys = 12;

/** How often each kind of call and response occurred, so that a suite can check its own coverage. */
export type Tally = ReadonlyMap<string, number>;

export class Lockstep {
  readonly #tally = new Map<string, number>();
  readonly #before: (readonly [Call, Answer])[] = [];
  #history: History = { revision: 1, compacted: -1 };
  #sent = 0;
  readonly expected: Caller;
  readonly actual: Caller;

  /** `expected` is the reference, `actual` the member under test; both must start empty. */
  constructor(expected: Caller, actual: Caller) {
    this.expected = expected;
    this.actual = actual;
  }

  get history(): History {
    return this.#history;
  }

  get tally(): Tally {
    return this.#tally;
  }

  get sent(): number {
    return this.#sent;
  }

  /** Sends one call to both servers. Throws if the responses differ, after which the states cannot be compared. */
  async send(call: Call): Promise<void> {
    const [expected, actual] = await Promise.all([sendCall(this.expected, call), sendCall(this.actual, call)]);
    this.#sent += 1;
    if (!areEqual(call, expected, actual)) throw new Error(this.#report(call, expected, actual));
    this.#remember(call, expected);
  }

  #remember(call: Call, answer: Answer): void {
    this.#before.push([call, answer]);
    if (this.#before.length > shownCallsBefore) this.#before.shift();
    this.#count(answer.ok ? kindOfSuccess(answer.response) : `${call.kind}: ${answer.text.replace(/\(\d+ /, '(N ')}`);
    const revision = revisionOf(answer) ?? this.#history.revision;
    const isCompacted = call.kind === 'compact' && answer.ok;
    const compacted = isCompacted ? Number(call.request.revision) : this.#history.compacted;
    this.#history = { revision, compacted };
  }

  #count(what: string): void {
    this.#tally.set(what, (this.#tally.get(what) ?? 0) + 1);
  }

  #report(call: Call, expected: Answer, actual: Answer): string {
    return [
      `call ${this.#sent} differs (revision ${this.#history.revision}, compacted ${this.#history.compacted})`,
      `  call:     ${printableCall(call)}`,
      `  expected: ${printableAnswer(expected)}`,
      `  actual:   ${printableAnswer(actual)}`,
      '  the calls before, answered alike:',
      ...this.#before.map(([before, answer]) => `    ${printableCall(before)}\n      -> ${printableAnswer(answer)}`),
    ].join('\n');
  }
}

function printableCall(call: Call): string {
  return `${call.kind} ${printable(call.request)}`;
}

function printableAnswer(answer: Answer): string {
  return answer.ok ? printable(answer.response.message) : `code ${answer.code}: ${answer.text}`;
}

function kindOfSuccess(response: Response): string {
  if (response.kind === 'txn') return response.message.succeeded ? 'txn that succeeded' : 'txn that failed';
  if (response.kind !== 'range') return response.kind;
  const { length } = response.message.kvs;
  return length > manyKeys ? `range of more than ${manyKeys} keys` : `range of ${length === 0 ? 'no' : 'some'} keys`;
}
