/**
 * Implements `--initial-root-password-file`: the member rejects clients until authentication has been enabled once.
 *
 * In a new or restored cluster, the member creates the user root and enables authentication. All members may propose
 * these log entries at once, and any member resumes after a crash. No member publishes its client URLs meanwhile, so a
 * published URL shows that a cluster is in use. There the operator must enable authentication, because doing so rejects
 * every running client without credentials.
 */
import type { Timer } from '../../lib/clock.ts';
import { messageOf, QuorateError } from '../../lib/quorate-error.ts';
import { ROOT } from '../../state/model/auth-records.ts';
import type { AuthChange } from '../../state/model/command.ts';
import { AS_MEMBER, LINEARIZABLE } from '../member.ts';
import { Requests } from '../requests.ts';
import type { AuthMemberDeps } from './auth-member.ts';

type InitialRootDeps = Omit<AuthMemberDeps, 'tokens'>;

export const AUTH_DISABLED =
  'authentication is disabled after `auth disable`, although this member has a root password. See etcdctl auth enable';

const WAITING = 'this member is waiting for authentication to be enabled';
const NEVER_ENABLED = `${WAITING}: --initial-root-password-file and ETCD_ROOT_PASSWORD do not change a cluster that is \
in use. Run \`quoratectl user add root\` and \`quoratectl auth enable\` through a member without the root password. \
If every member has it, restart one without it`;

const RETRY_MS = 100;
const WARNING_INTERVAL_MS = 30_000;

export class InitialRoot {
  readonly #deps: InitialRootDeps;
  readonly #readPassword: () => string;
  readonly #requests: Requests;
  readonly #opened = Promise.withResolvers<void>();
  readonly #decided = Promise.withResolvers<void>();
  #isOpen = false;
  #isStopped = false;
  #reason = WAITING;
  /** The result of the first linearizable read. In an unused cluster, the member completes the setup whatever others write. */
  #cluster: 'unknown' | 'unused' | 'inUse' = 'unknown';
  #hash: string | undefined;
  #isPasswordSet = false;
  #warnedAt = 0;
  #timer: Timer | undefined;

  /** Only a new or restored cluster calls `readPassword`. While it throws, the member rejects clients. */
  constructor(deps: InitialRootDeps, readPassword: () => string) {
    this.#deps = deps;
    this.#readPassword = readPassword;
    this.#requests = new Requests(deps);
  }

  /** Whether the member may serve clients. Once true, it stays true. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** Why the member rejects client requests while `isOpen` is false. */
  get reason(): string {
    return this.#reason;
  }

  /** Resolves when `isOpen` becomes true. */
  get opened(): Promise<void> {
    return this.#opened.promise;
  }

  /** Resolves when the member may publish its name and client URLs: it is open, or the cluster is in use anyway. */
  get decided(): Promise<void> {
    return this.#decided.promise;
  }

  start(): void {
    this.#warnedAt = this.#deps.clock.now();
    // A member that has seen authentication enabled needs no quorum to serve, so operators can diagnose an outage.
    if (this.#wasEnabled()) this.#open();
    else void this.#attempt();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** The token key stays set after `auth disable`. A restore of a backup without authentication clears it. */
  #wasEnabled(): boolean {
    return this.#deps.node.machine.auth.settings.tokenKey !== '';
  }

  /** Retries without a limit: giving up could only mean serving clients without authentication. */
  async #attempt(): Promise<void> {
    const { clock, logger } = this.#deps;
    const failure = await this.#setUp().then(() => undefined, messageOf);
    if (this.#isStopped) return;
    if (this.#wasEnabled()) return this.#open();
    if (clock.now() - this.#warnedAt >= WARNING_INTERVAL_MS) {
      this.#warnedAt = clock.now();
      logger.warn(`client requests are rejected: ${this.#reason}`, { reason: failure });
    }
    this.#timer = clock.setTimer(() => void this.#attempt(), RETRY_MS);
  }

  /** Proposes the missing changes. Rejects if another member was faster, and the next attempt continues from there. */
  async #setUp(): Promise<void> {
    const { node, secrets } = this.#deps;
    while (this.#cluster !== 'inUse' && !this.#wasEnabled()) {
      // A read without a leader would only wait, and would delay a shutdown.
      if (node.leader === 0n) throw new QuorateError('NO_LEADER');
      await this.#requests.read({ kind: 'anyUser' }, LINEARIZABLE, AS_MEMBER, () => undefined);
      if (this.#wasEnabled()) return;
      if (this.#cluster === 'unknown') this.#classify();
      else if (this.#hash === undefined) this.#hash = await secrets.hash(this.#password());
      else await this.#takeNextStep(this.#hash);
    }
  }

  #classify(): void {
    const { node, logger } = this.#deps;
    const isUnused = node.machine.members().every(({ clientUrls }) => clientUrls.length === 0);
    this.#cluster = isUnused ? 'unused' : 'inUse';
    if (isUnused) return;
    this.#reason = NEVER_ENABLED;
    logger.error(`client requests are rejected: ${this.#reason}`);
    this.#decided.resolve();
  }

  #password(): string {
    try {
      const password = this.#readPassword();
      this.#reason = WAITING;
      return password;
    } catch (error) {
      this.#reason = `${WAITING}: ${messageOf(error)}`;
      throw error;
    }
  }

  async #takeNextStep(hash: string): Promise<void> {
    const { node, secrets } = this.#deps;
    const root = node.machine.auth.user(ROOT);
    if (root === undefined) return this.#propose({ kind: 'addUser', name: ROOT, password: hash });
    // A user without a password cannot get one, so it is created again.
    if (root.password === '') return this.#propose({ kind: 'deleteUser', name: ROOT });
    if (!this.#isPasswordSet) {
      // A restored root may have any password, because every client of a cluster without authentication can set it.
      const isSame = root.password === hash || (await secrets.matches(this.#password(), root.password));
      if (!isSame && !this.#wasEnabled()) await this.#propose({ kind: 'setPassword', name: ROOT, password: hash });
      this.#isPasswordSet = true;
      return;
    }
    if (!root.roles.includes(ROOT)) return this.#propose({ kind: 'grantRole', user: ROOT, role: ROOT });
    return this.#propose({ kind: 'enable', tokenKey: secrets.newKey() });
  }

  #propose(change: AuthChange): Promise<void> {
    return this.#requests.propose({ kind: 'changeAuth', change }, AS_MEMBER, () => undefined);
  }

  #open(): void {
    const { node, logger } = this.#deps;
    if (!node.machine.auth.isEnabled) logger.warn(AUTH_DISABLED);
    else if (this.#cluster === 'unused') logger.info('enabled authentication with the initial root password');
    else logger.info('authentication is already enabled: the initial root password does not replace the current one');
    this.#isOpen = true;
    this.#decided.resolve();
    this.#opened.resolve();
  }
}
