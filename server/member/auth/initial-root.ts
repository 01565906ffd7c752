/**
 * Implements `--initial-root-password-file`: creates the user root and enables authentication in a new cluster.
 *
 * The setup takes three log entries. All members may propose them at once, and any member resumes after a crash. Until
 * the setup is complete, a member rejects client requests and does not publish its client URLs. The replicated state
 * therefore shows whether a cluster is new: it has no published client URLs and no data.
 */
import { createDeferred } from '#common/deferred.js';
import type { Timer } from '../../lib/clock.js';
import { messageOf, QuorateError } from '../../lib/quorate-error.js';
import type { RaftNode } from '../../node/raft-node.js';
import { ROOT } from '../../state/model/auth-records.js';
import type { AuthChange } from '../../state/model/command.js';
import { AS_MEMBER, LINEARIZABLE } from '../member.js';
import { Requests } from '../requests.js';
import type { AuthMemberDeps } from './auth-member.js';

type InitialRootDeps = Omit<AuthMemberDeps, 'tokens'>;

export const ROOT_PASSWORD_UNUSED =
  'authentication is disabled: --initial-root-password-file and ETCD_ROOT_PASSWORD apply only to a new cluster. See etcdctl auth enable';

const RETRY_MS = 100;
const WARNING_INTERVAL_MS = 30_000;

export class InitialRoot {
  /** Why the member rejects client requests while `isOpen` is false. */
  readonly reason = 'this member is waiting for authentication to be enabled';
  readonly #deps: InitialRootDeps;
  readonly #readPassword: () => string;
  readonly #requests: Requests;
  readonly #opened = createDeferred<void>();
  #isOpen = false;
  #isStopped = false;
  /** Whether this member has found the cluster to be new. It then completes the setup, whatever others write. */
  #isNew = false;
  #hash: string | undefined;
  #warnedAt = 0;
  #timer: Timer | undefined;

  /** Only a new cluster calls `readPassword`. While it throws, the member rejects clients. */
  constructor(deps: InitialRootDeps, readPassword: () => string) {
    this.#deps = deps;
    this.#readPassword = readPassword;
    this.#requests = new Requests(deps);
  }

  /** Whether the member may serve clients. Once true, it stays true. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Resolves when `isOpen` becomes true. */
  get opened(): Promise<void> {
    return this.#opened.promise;
  }

  start(): void {
    const { node, clock } = this.#deps;
    const { machine } = node;
    this.#warnedAt = clock.now();
    // A member that has served before needs no quorum to serve again, so operators can diagnose an outage.
    const hasServed = machine.members().some(({ id, clientUrls }) => id === node.id && clientUrls.length > 0);
    if (hasServed || machine.auth.isEnabled) this.#open();
    else void this.#attempt();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** Retries without a limit: giving up could only mean serving clients without authentication. */
  async #attempt(): Promise<void> {
    const { clock, logger } = this.#deps;
    try {
      await this.#setUp();
      if (!this.#isStopped) this.#open();
    } catch (error) {
      if (this.#isStopped) return;
      if (clock.now() - this.#warnedAt >= WARNING_INTERVAL_MS) {
        this.#warnedAt = clock.now();
        logger.warn(`${this.reason}: client requests are rejected`, { reason: messageOf(error) });
      }
      this.#timer = clock.setTimer(() => void this.#attempt(), RETRY_MS);
    }
  }

  /** Proposes the missing changes. Rejects if another member was faster, and the next attempt continues from there. */
  async #setUp(): Promise<void> {
    const { node, secrets } = this.#deps;
    while (!node.machine.auth.isEnabled) {
      // A read without a leader would only wait, and would delay a shutdown.
      if (node.leader === 0n) throw new QuorateError('NO_LEADER');
      await this.#requests.read({ kind: 'anyUser' }, LINEARIZABLE, AS_MEMBER, () => undefined);
      // The token key stays set after `auth disable`.
      if (node.machine.auth.settings.tokenKey !== '') return;
      this.#isNew ||= isUnused(node.machine);
      if (!this.#isNew) return;
      if (this.#hash === undefined) this.#hash = await secrets.hash(this.#readPassword());
      else await this.#propose(this.#nextChange(this.#hash));
    }
  }

  #nextChange(hash: string): AuthChange {
    const { node, secrets } = this.#deps;
    const root = node.machine.auth.user(ROOT);
    if (root === undefined) return { kind: 'addUser', name: ROOT, password: hash };
    if (!root.roles.includes(ROOT)) return { kind: 'grantRole', user: ROOT, role: ROOT };
    return { kind: 'enable', tokenKey: secrets.newKey() };
  }

  #propose(change: AuthChange): Promise<void> {
    return this.#requests.propose({ kind: 'changeAuth', change }, AS_MEMBER, () => undefined);
  }

  #open(): void {
    const { node, logger } = this.#deps;
    if (!node.machine.auth.isEnabled) logger.warn(ROOT_PASSWORD_UNUSED);
    else if (this.#isNew) logger.info('enabled authentication with the initial root password');
    else logger.info('authentication is already enabled: the initial root password does not replace the current one');
    this.#isOpen = true;
    this.#opened.resolve();
  }
}

/** Whether no member has served clients yet. A restored cluster has no published URLs either, but it has data. */
function isUnused(machine: RaftNode['machine']): boolean {
  const { auth, keyCount, leases, grants } = machine;
  return (
    machine.members().every(({ clientUrls }) => clientUrls.length === 0) &&
    keyCount + leases.size + grants.size + auth.roles().length === 0 &&
    auth.users().every((name) => name === ROOT)
  );
}
