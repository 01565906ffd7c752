/** The identity file of a running member, whose content stays in memory so that a deleted or emptied file can be rewritten. */
import { SerialQueue } from '../../lib/serial-queue.ts';
import { DataDirectoryError } from '../storage-errors.ts';
import { type IdentityFile, parseIdentity } from './identity.ts';

export class KeptIdentityFile implements IdentityFile {
  readonly #file: IdentityFile;
  /** Undefined until `keep`, because a starting member must see the changes that a restore makes. */
  #text: string | undefined;
  /** Writes run in order, because they share a temporary file. */
  readonly #turns = new SerialQueue();

  constructor(file: IdentityFile) {
    this.#file = file;
  }

  /** Remembers the content. Call it when the member has loaded its data. */
  async keep(): Promise<void> {
    await this.#turns.run(async () => {
      this.#text = await this.#file.read();
    });
  }

  async read(): Promise<string | undefined> {
    return this.#text ?? this.#file.read();
  }

  /** Rejects instead of overwriting the identity of another member, as in a directory that has replaced this member's. */
  write(text: string): Promise<void> {
    return this.#turns.run(async () => {
      if ((await this.#state()) === 'foreign')
        throw new DataDirectoryError('WRONG_MEMBER', 'identity.json is no longer that of this member');
      await this.#file.write(text);
      if (this.#text !== undefined) this.#text = text;
    });
  }

  /** `short` includes a missing file. `foreign` is unreadable, or has other IDs. */
  check(): Promise<'intact' | 'short' | 'foreign'> {
    return this.#turns.run(() => this.#state());
  }

  /** Rewrites a short file. Returns whether it has done so. */
  repair(): Promise<boolean> {
    return this.#turns.run(async () => {
      if (this.#text === undefined || (await this.#state()) !== 'short') return false;
      await this.#file.write(this.#text);
      return true;
    });
  }

  async #state(): Promise<'intact' | 'short' | 'foreign'> {
    const kept = this.#text;
    if (kept === undefined) return 'intact';
    const found = (await this.#file.read()) ?? '';
    if (idsIn(found) === idsIn(kept)) return 'intact';
    return kept.startsWith(found) ? 'short' : 'foreign';
  }
}

function idsIn(text: string): string | undefined {
  try {
    const { clusterId, memberId } = parseIdentity(text);
    return `${clusterId} ${memberId}`;
  } catch {
    return undefined;
  }
}
