/** A cluster set up with the commands of the golden files, for tests that make their own assertions on it. */
import type { RaftStatus } from '../../../server/raft/raft.ts';
import type { Message, NodeId } from '../../../server/raft/types.ts';
import type { RaftCluster } from './raft-cluster.ts';
import { ScriptRunner } from './script-runner.ts';

export class ScriptedCluster {
  readonly #runner = new ScriptRunner();

  /** Runs `commands`, one per line. Throws if an invariant is violated. */
  constructor(commands: string) {
    this.run(commands);
  }

  get cluster(): RaftCluster {
    return this.#runner.cluster;
  }

  /** Runs more commands and returns their output. */
  run(commands: string): readonly string[] {
    const lines = commands
      .split('\n')
      .map((line) => line.trim())
      .filter((line) => line !== '');
    const output = this.#runner.run(lines);
    const stop = output.find((line) => line.startsWith('stops:'));
    if (stop !== undefined) throw new Error(stop);
    return output;
  }

  status(id: NodeId): RaftStatus {
    return this.cluster.status(id);
  }

  /** Returns `role/term` for every running member, sorted by ID. */
  roles(): readonly string[] {
    return this.cluster.running.map((id) => `${this.status(id).role}/${this.status(id).term}`);
  }

  /** Returns the terms of the entries in the log of member `id`. */
  terms(id: NodeId): readonly (number | undefined)[] {
    const { startIndex, lastIndex } = this.status(id);
    const raft = this.cluster.raft(id);
    return Array.from({ length: lastIndex - startIndex }, (_, place) => raft.termAt(startIndex + 1 + place));
  }

  /** Describes the entries that member `id` has applied since its last start. */
  applied(id: NodeId): readonly string[] {
    return this.cluster.applied(id).map((entry) => `${entry.term}/${entry.index}`);
  }

  /** Returns the messages of one type that are in flight. */
  inFlight<T extends Message['type']>(type: T): readonly Extract<Message, { type: T }>[] {
    return this.cluster.network.filter((message): message is Extract<Message, { type: T }> => message.type === type);
  }
}
