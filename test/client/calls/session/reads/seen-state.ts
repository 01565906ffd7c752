/** Tracks what one client has written and read, to check that its `session` reads never return an older state. */

/** The ways in which a read can violate session consistency. */
export const violationKinds = [
  /** The read misses a write that this client completed before the read. */
  'ownWrite',
  /** The read returns an older key or store revision than this client had already seen. */
  'backwards',
  /** The key's state does not match the revision in the response header. */
  'torn',
] as const;

export type Violation = (typeof violationKinds)[number];

/** The lowest revisions that a read may return, captured when the read starts. */
export interface Floor {
  readonly key: number;
  readonly storeRevision: number;
  readonly seenRevision: number;
  readonly writtenRevision: number;
}

export class SeenState {
  /** The highest mod revision that any read returned, by key. */
  readonly #seen: number[];
  /** The revision of this client's last acknowledged write, by key. */
  readonly #written: number[];
  #storeRevision = 0;

  constructor(keys: number) {
    this.#seen = Array.from({ length: keys }, () => 0);
    this.#written = Array.from({ length: keys }, () => 0);
  }

  wrote(key: number, revision: number): void {
    this.#written[key] = revision;
    this.#storeRevision = Math.max(this.#storeRevision, revision);
  }

  /** Returns the lower bounds for a read of `key`. Call it when the read starts. */
  floor(key: number): Floor {
    return {
      key,
      storeRevision: this.#storeRevision,
      seenRevision: this.#seen[key] ?? 0,
      writtenRevision: this.#written[key] ?? 0,
    };
  }

  /**
   * Records a read and returns its violations. `modRevision` is 0 for a missing key, and `revision` is the header's.
   */
  read(floor: Floor, modRevision: number, revision: number): readonly Violation[] {
    const { key } = floor;
    const broken: Violation[] = [];
    if (modRevision < floor.writtenRevision) broken.push('ownWrite');
    if (modRevision < floor.seenRevision || revision < floor.storeRevision) broken.push('backwards');
    const written = this.#written[key] ?? 0;
    if (modRevision > revision || (written <= revision && modRevision < written)) broken.push('torn');
    this.#seen[key] = Math.max(this.#seen[key] ?? 0, modRevision);
    this.#storeRevision = Math.max(this.#storeRevision, revision);
    return broken;
  }
}
