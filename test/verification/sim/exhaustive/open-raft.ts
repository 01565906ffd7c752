/**
 * Exposes the private `Core` of a `Raft`, which the search needs in order to compare complete states. It captures the
 * core by wrapping `resetElectionTimeout`, which the constructor calls. Behavior and production code are unchanged.
 */
import { assert } from '../../../../common/assert.ts';
import type { Random } from '../../../../server/lib/random.ts';
import type { RaftConfig } from '../../../../server/raft/config.ts';
import { Core, type RaftInit } from '../../../../server/raft/core.ts';
import type { Raft } from '../../../../server/raft/raft.ts';

export type CreateRaft = (config: RaftConfig, init: RaftInit, random: Random) => Raft;

export interface OpenRaft {
  readonly raft: Raft;
  readonly core: Core;
}

/** Makes all election timeouts equal, because the search itself decides when time passes. */
const STEADY: Random = { below: () => 0 };

let caught: Core | undefined;

function see(core: Core): void {
  caught = core;
}

// Patch the prototype once, not around each construction, because every prototype change deoptimizes compiled code.
const resetElectionTimeout = Reflect.get(Core.prototype, 'resetElectionTimeout') as (this: Core) => void;
Core.prototype.resetElectionTimeout = function (this: Core): void {
  see(this);
  resetElectionTimeout.call(this);
};

export function openRaft(create: CreateRaft, config: RaftConfig, init: RaftInit): OpenRaft {
  caught = undefined;
  const raft = create(config, init, STEADY);
  assert(caught !== undefined, 'a Raft was constructed without its Core being seen');
  return { raft, core: caught };
}
