/** A watch stream reader that records each watcher's output for the watch checker. */
import type { StreamReader, WatchOutput, WatchSource, WatchSpec, WatchStream } from '../../../server/member/member.ts';
import type { Event } from '../../../server/state/model/result.ts';
import type { WatchRecord, RecordedResponse } from '../../verification/checkers/watch-record.ts';

export class Watching implements StreamReader {
  readonly stream: WatchStream;
  /** Set to false to simulate a client that stops reading. */
  isReading = true;
  isEnded = false;
  readonly outputs: WatchOutput[] = [];
  readonly #specs: WatchSpec[] = [];
  readonly #responses = new Map<bigint, { readonly spec: WatchSpec; readonly responses: RecordedResponse[] }>();

  constructor(source: Pick<WatchSource, 'watch'>) {
    this.stream = source.watch(this);
  }

  create(spec: WatchSpec): void {
    this.#specs.push(spec);
    this.stream.create(spec);
    this.read();
  }

  readable(): void {
    if (this.isReading) this.read();
  }

  ended(): void {
    this.isEnded = true;
  }

  read(max = Infinity): void {
    for (let taken = 0; taken < max; taken += 1) {
      const output = this.stream.take();
      if (output === undefined) return;
      this.outputs.push(output);
      this.#record(output);
    }
  }

  /** Returns all events that one watcher has received. */
  events(id = 0n): readonly Event[] {
    const responses = this.#responses.get(id)?.responses ?? [];
    return responses.flatMap((one) => (one.kind === 'events' ? one.events : []));
  }

  revisions(id = 0n): readonly number[] {
    return this.events(id).map(({ revision }) => revision.main);
  }

  records(demandedUpTo: number): readonly WatchRecord[] {
    return [...this.#responses].map(([id, { spec, responses }]) => ({ name: `w${id}`, spec, responses, demandedUpTo }));
  }

  #record(output: WatchOutput): void {
    if (output.kind === 'refused') throw new Error(`refused: ${output.reason}`);
    if (output.kind === 'created') {
      const spec = this.#specs.shift();
      if (spec === undefined) throw new Error('a watcher was created without a request');
      this.#responses.set(output.watchId, { spec, responses: [] });
    }
    const concerned = output.watchId === -1n ? [...this.#responses.values()] : [this.#responses.get(output.watchId)];
    for (const one of concerned) one?.responses.push({ ...output });
  }
}
