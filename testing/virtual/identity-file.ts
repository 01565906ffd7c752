/**
 * The identity file of a simulated member. A write has latency and is atomic: a crash leaves the old or the new text.
 */
import type { IdentityFile } from '../../server/storage/data-dir/identity.ts';
import type { SimProcess } from './process.ts';
import type { VirtualDisk } from './disk.ts';

export class SimIdentityFile {
  #text: string | undefined;

  as(process: SimProcess, disk: VirtualDisk): IdentityFile {
    return {
      read: () => disk.device.read(process, () => this.#text),
      write: (text) =>
        disk.device.read(process, () => {
          this.#text = text;
        }),
    };
  }
}
