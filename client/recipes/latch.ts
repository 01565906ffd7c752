/** Opens once each of those named at the beginning has counted down. Each has a key, so none counts twice. */
import { cmp, del, get, put, type Txn } from '../api/txn.js';
import type { CallOptions } from '../calls/caller.js';
import { revision } from '../core/ids.js';
import { deadlineAfter } from '../core/numbers.js';
import { CALL_OPTIONS, checkOptions } from '../core/option-names.js';
import { QuorateError } from '../core/quorate-error.js';
import type { KeyValue } from '../wire/key-value.js';
import { type Ask, type AskPorts, untilAnswered } from '../grant/retry.js';
import { type RangeWait, untilRange } from '../grant/until-range.js';

export interface LatchPorts extends Pick<RangeWait, 'watch'>, AskPorts {
  readonly txn: () => Txn;
}

/** One transaction sets a latch up. */
const PARTICIPANTS_MAX = 100;

export class Latch {
  readonly #ports: LatchPorts;
  readonly #root: string;
  readonly #prefix: string;
  readonly #ids: readonly string[];

  /** @internal */
  constructor(ports: LatchPorts, name: string, ids: readonly string[]) {
    const distinct = [...new Set(ids)].sort();
    if (distinct.length === 0 || distinct.length > PARTICIPANTS_MAX) {
      const detail = `a latch is for 1 to ${PARTICIPANTS_MAX} participants, not ${distinct.length}`;
      throw new QuorateError('INVALID_ARGUMENT', { detail });
    }
    this.#ports = ports;
    this.#root = `latch/${name}`;
    this.#prefix = `latch/${name}/`;
    this.#ids = distinct;
  }

  /**
   * True: it counted; false: it had before. INVALID_ARGUMENT: nobody of that name takes part. Without a timeout it waits until the
   * cluster answers.
   */
  async countDown(id: string, options: CallOptions = {}): Promise<boolean> {
    checkOptions('latch.countDown', options, CALL_OPTIONS);
    const { timeout = Infinity, signal } = options;
    if (!this.#ids.includes(id)) {
      throw new QuorateError('INVALID_ARGUMENT', { detail: `${id} does not take part in the latch` });
    }
    const deadlineAt = deadlineAfter(this.#ports.clock.now(), timeout);
    await this.#setUp(deadlineAt, signal);
    const key = `${this.#prefix}${id}`;
    const txn = this.#ports.txn().if(cmp(key).value.equals('')).then(del(key));
    // What was there when it was asked for first is gone because of that.
    return this.#untilAnswered(
      deadlineAt,
      signal,
      async (asking, isInDoubt) => (await txn.commit(asking)).ok || isInDoubt,
    );
  }

  /** Resolves once all have counted down. */
  async wait(options: CallOptions = {}): Promise<void> {
    checkOptions('latch.wait', options, CALL_OPTIONS);
    const { timeout = Infinity, signal } = options;
    const { clock } = this.#ports;
    const deadlineAt = deadlineAfter(clock.now(), timeout);
    await this.#setUp(deadlineAt, signal);
    const range = { prefix: this.#prefix };
    // Below it there may be other latches, whose names go on where this one ends.
    const isOpen = (keys: ReadonlyMap<string, KeyValue>): true | undefined =>
      this.#keys.every((key) => keys.get(key)?.value.length !== 0) || undefined;
    await untilRange({ ...this.#ports, range, timeout: deadlineAt - clock.now(), signal }, isOpen);
  }

  /** Deletes the latch: the next one of its name begins closed. Those who still wait for this one go on. */
  async remove(options: CallOptions = {}): Promise<void> {
    checkOptions('latch.remove', options, CALL_OPTIONS);
    const { timeout = Infinity, signal } = options;
    const deadlineAt = deadlineAfter(this.#ports.clock.now(), timeout);
    const look = this.#ports.txn().then(get(this.#root), ...this.#keys.map((key) => get(key)));
    const { results } = await this.#untilAnswered(deadlineAt, signal, (asking) => look.commit(asking));
    const [root, ...others] = results;
    if (!root || !isParticipantList(root.text())) return;
    const markers = others.flatMap((kv) => (kv?.value.length === 0 ? [kv.key] : []));
    // Asked again after an outage, it must not delete the next one.
    const removal = this.#ports
      .txn()
      .if(cmp(this.#root).createRevision.equals(root.createRevision))
      .then(...[this.#root, ...markers].map((key) => del(key)));
    await this.#untilAnswered(deadlineAt, signal, (asking) => removal.commit(asking));
  }

  /** Whoever comes first; the others must name the same participants. */
  async #setUp(deadlineAt: number, signal: AbortSignal | undefined): Promise<void> {
    const list = JSON.stringify(this.#ids);
    const puts = [put(this.#root, list), ...this.#keys.map((key) => put(key, ''))];
    // The participant keys as last read: the first attempt expects none.
    let seen: readonly (KeyValue | null)[] = [];
    for (;;) {
      const unchanged = this.#keys.map((key, index) =>
        cmp(key).modRevision.equals(seen[index]?.modRevision ?? revision(0)),
      );
      const txn = this.#ports
        .txn()
        .if(cmp(this.#root).absent(), ...unchanged)
        .then(...puts)
        .else(get(this.#root));
      const outcome = await this.#untilAnswered(deadlineAt, signal, (options) => txn.commit(options));
      if (outcome.ok) return;
      const [root] = outcome.results;
      if (root?.text() === list) return;
      if (root !== null && !isParticipantList(root.text())) throw occupied(root);
      if (root !== null)
        throw new QuorateError('INVALID_ARGUMENT', { detail: 'others name other participants of the latch' });
      const read = this.#ports.txn().then(...this.#keys.map((key) => get(key)));
      seen = (await this.#untilAnswered(deadlineAt, signal, (options) => read.commit(options))).results;
      // An empty key is a marker that an earlier latch left behind.
      const foreign = seen.find((kv) => kv !== null && kv.value.length > 0);
      if (foreign) throw occupied(foreign);
    }
  }

  get #keys(): readonly string[] {
    return this.#ids.map((id) => `${this.#prefix}${id}`);
  }

  #untilAnswered<Answer>(deadlineAt: number, signal: AbortSignal | undefined, ask: Ask<Answer>): Promise<Answer> {
    return untilAnswered(this.#ports, { timeout: deadlineAt - this.#ports.clock.now(), signal }, ask);
  }
}

function isParticipantList(text: string): boolean {
  try {
    const list: unknown = JSON.parse(text);
    return Array.isArray(list) && list.length > 0 && list.every((id) => typeof id === 'string');
  } catch {
    return false;
  }
}

function occupied({ key }: KeyValue): QuorateError {
  const detail = `the key ${JSON.stringify(key)} is not a record of this latch: move it, or rename the latch`;
  return new QuorateError('INVALID_ARGUMENT', { detail });
}
