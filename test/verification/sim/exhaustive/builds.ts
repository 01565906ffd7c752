/** The member implementations to search: the real one, and mutants with one bug each that the search must find. */
import type { Ready } from '../../../../server/raft/ready.ts';
import { Raft } from '../../../../server/raft/raft.ts';
import type { Message, NodeId } from '../../../../server/raft/types.ts';
import { type DiskSave, FakeDisk } from '../../../server/raft/fake-disk.ts';
import type { Build } from './member.ts';

export const SOUND: Build = {
  createRaft: (config, init, random) => new Raft(config, init, random),
  createDisk: (image) => new FakeDisk(image),
  waitsForDisk: true,
  checksDurability: true,
};

/** A mutant driver that sends votes and acknowledgements without waiting for the disk. */
export const HASTY_DRIVER: Build = { ...SOUND, waitsForDisk: false };

/** A mutant disk that reports syncs without performing them. */
class LyingDisk extends FakeDisk {
  override save(save: DiskSave): void {
    super.save({ ...save, mustSync: false });
  }
}

export const LYING_DISK: Build = { ...SOUND, createDisk: (image) => new LyingDisk(image) };

/** A mutant disk that persists the term but not the vote. */
class ForgetfulDisk extends FakeDisk {
  override save(save: DiskSave): void {
    const { hardState } = save;
    super.save({ ...save, hardState: hardState === undefined ? undefined : { ...hardState, vote: 0n } });
  }
}

export const FORGETFUL_DISK: Build = { ...SOUND, createDisk: (image) => new ForgetfulDisk(image) };

/** A mutant leader that counts its own entries toward the quorum before they are durable. */
class EagerRaft extends Raft {
  override ready(options?: { readonly canApply: boolean }): Ready | undefined {
    const ready = super.ready(options);
    if (ready !== undefined && this.role === 'leader') this.saved(ready.saveId);
    return ready;
  }
}

export const EAGER_LEADER: Build = {
  ...SOUND,
  createRaft: (config, init, random) => new EagerRaft(config, init, random),
};

/** A mutant leader that counts acknowledgements from earlier terms. */
class CredulousRaft extends Raft {
  override step(message: Message): void {
    const isOld = message.type === 'appendResponse' && message.term < this.term;
    super.step(isOld ? { ...message, term: this.term } : message);
  }
}

export const CREDULOUS_LEADER: Build = {
  ...SOUND,
  createRaft: (config, init, random) => new CredulousRaft(config, init, random),
};

/** A mutant candidate that counts every vote twice. */
class DoubleCountingRaft extends Raft {
  override step(message: Message): void {
    super.step(message);
    if (message.type !== 'voteResponse') return;
    const other = this.conf.voters.find((id: NodeId) => id !== this.id && id !== message.from);
    if (other !== undefined) super.step({ ...message, from: other });
  }
}

export const DOUBLE_COUNTING_CANDIDATE: Build = {
  ...SOUND,
  createRaft: (config, init, random) => new DoubleCountingRaft(config, init, random),
};

/** Disables the durability check on sent messages, so that the search continues to the resulting safety violation. */
export function withoutDurabilityCheck(build: Build): Build {
  return { ...build, checksDurability: false };
}
