/** Reports this member's active clients to all members, but only while some lease has an outage grace. */
import { ClientPresence } from '../../lib/client-presence.ts';
import type { Clock, Timer } from '../../lib/clock.ts';
import type { Raft } from '../../raft/raft.ts';
import type { NodeId } from '../../raft/types.ts';
import type { ClientReport, PeerTransport } from '../ports.ts';
import { Outages, REPORT_MS } from './outages.ts';

export interface ClientReportsDeps {
  readonly raft: Pick<Raft, 'id' | 'leader' | 'conf'>;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly clock: Clock;
  readonly isNeeded: () => boolean;
}

export class ClientReports {
  readonly presence: ClientPresence;
  readonly outages = new Outages();
  readonly #deps: ClientReportsDeps;
  #timer: Timer | undefined;

  constructor(deps: ClientReportsDeps) {
    this.#deps = deps;
    this.presence = new ClientPresence(deps.clock);
  }

  /** Schedules the next report, if one is needed. It has its own timer, so that an idle node can keep skipping ticks. */
  schedule(): void {
    if (this.#timer !== undefined || !this.#deps.isNeeded()) return;
    this.#timer = this.#deps.clock.setTimer(() => {
      this.#timer = undefined;
      this.schedule();
      this.#report();
    }, REPORT_MS);
  }

  receive(from: NodeId, { connectedMs }: ClientReport): void {
    this.outages.reported(from, connectedMs, this.#deps.clock.now());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #report(): void {
    const { raft, transport } = this.#deps;
    const connectedMs = this.presence.check();
    // The clients of a member without a leader cannot renew their leases.
    if (connectedMs === undefined || raft.leader === 0n) return;
    const report: ClientReport = { kind: 'clientReport', connectedMs: Math.ceil(connectedMs) };
    for (const id of raft.conf.voters) {
      if (id === raft.id) this.receive(id, report);
      else transport.send(id, report);
    }
  }
}
