/**
 * The authorization matrix of users, requests and keys. It sends each case to every member of an in-memory cluster and
 * compares the verdicts with the model. A run is fully determined by its seed.
 */
import { streamOf } from '../../../testing/virtual/draws.ts';
import type { Verdict } from './auth-result.ts';
import type { LeaseState } from './call-rules.ts';
import { send, type SentCase, type Case, drawCase, drawWrite, findingOf, groupsOf } from './cases.ts';
import { type TestUser, randomAccounts } from './accounts.ts';
import { createLeaseState } from './lease-state.ts';
import { Rights } from './rights.ts';
import { UserSession } from './user-session.ts';
import { AuthCluster } from './auth-cluster.ts';
import type { UserClient } from './request-kinds.ts';

export interface MatrixResult {
  /** How often the model expected each verdict. */
  readonly verdicts: ReadonlyMap<Verdict, number>;
  /** The request kinds for which members returned UNIMPLEMENTED. */
  readonly notServed: ReadonlySet<string>;
}

type UserClients = ReadonlyMap<TestUser, readonly UserClient[]>;

/** The number of cases per cluster. Each cluster has its own users and roles. */
const CASES_A_CLUSTER = 2_000;
/** The number of cases whose leases and attempts are set up together. */
const CASES_A_WAVE = 250;
/** A call with no response after this much virtual time counts as authorized and blocked, for example on a lock. */
const TIMEOUT_MS = 30;
/** The number of additional cases per cluster that are sent to a lagging member. */
const LATE_CASES = 100;
/** The timeout of the lagging member's cases, whose lost messages are resent only after an election timeout. */
const LATE_TIMEOUT_MS = 2_000;

export class Matrix {
  readonly #seed: number;
  readonly #report: (mismatch: string) => void;
  readonly #verdicts = new Map<Verdict, number>();
  readonly #notServed = new Set<string>();

  /** `report` is called for each response that differs from the model. */
  constructor(seed: number, report: (mismatch: string) => void) {
    this.#seed = seed;
    this.#report = report;
  }

  async run(cases: number): Promise<MatrixResult> {
    for (let from = 0; from < cases; from += CASES_A_CLUSTER) {
      await this.#runCluster(from, Math.min(cases, from + CASES_A_CLUSTER));
    }
    return { verdicts: this.#verdicts, notServed: this.#notServed };
  }

  async #runCluster(from: number, to: number): Promise<void> {
    const random = streamOf(this.#seed, `cluster ${from}`);
    const accounts = randomAccounts(random);
    const cluster = new AuthCluster(3, { checkInvariants: false });
    await cluster.setUp(accounts);
    const clients = new Map(accounts.users.map((user) => [user, clientsOf(cluster, user)]));
    for (let number = from; number < to; number += CASES_A_WAVE) {
      const length = Math.min(CASES_A_WAVE, to - number);
      await this.#runWave(
        cluster,
        clients,
        Array.from({ length }, (_, place) => drawCase(random, accounts, number + place)),
      );
    }
    const late = Array.from({ length: LATE_CASES }, (_, place) => drawWrite(random, accounts, to + place));
    await this.#runLate(cluster, clients, late);
  }

  async #runWave(cluster: AuthCluster, clients: UserClients, wave: readonly Case[]): Promise<void> {
    const leaseState = await createLeaseState(cluster.until, rootOf(clients), wave);
    for (const group of groupsOf(wave)) {
      const sent = group.flatMap((testCase) =>
        (clients.get(testCase.user) ?? []).map((client) => send(testCase, client)),
      );
      await untilResponses(cluster, sent, TIMEOUT_MS);
      for (const each of sent) this.#check(each, leaseState);
    }
  }

  /**
   * Sends writes to a member that has not yet applied the revocation of all roles. They must be denied at apply time.
   */
  async #runLate(cluster: AuthCluster, clients: UserClients, wave: readonly Case[]): Promise<void> {
    const leaseState = await createLeaseState(cluster.until, rootOf(clients), wave);
    const leader = (await cluster.nodes.untilLeader()).node.id;
    const behind = cluster.nodes.ids.find((id) => id !== leader) ?? 0n;
    cluster.nodes.cutOneWay(leader, behind);
    await cluster.revokeRoles(wave.map(({ user }) => user));
    const sent = wave.flatMap((testCase) => {
      const client = clients.get(testCase.user)?.find(({ member }) => member === behind);
      return client === undefined ? [] : [send(testCase, client)];
    });
    await cluster.clock.advance(TIMEOUT_MS);
    cluster.nodes.heal();
    await untilResponses(cluster, sent, LATE_TIMEOUT_MS);
    for (const each of sent) this.#check(each, leaseState, withoutRoles(each.testCase.user));
  }

  #check(sent: SentCase, leaseState: LeaseState, user?: TestUser): void {
    const { expected, isServed, mismatch } = findingOf(sent, leaseState, user);
    this.#verdicts.set(expected, (this.#verdicts.get(expected) ?? 0) + 1);
    if (!isServed) this.#notServed.add(sent.testCase.requestKind.name);
    if (mismatch !== undefined) this.#report(mismatch);
  }
}

function clientsOf(cluster: AuthCluster, { name }: TestUser): readonly UserClient[] {
  const token = cluster.tokens.get(name);
  return cluster.nodes.ids.map((member) => {
    const connection = cluster.connectionTo(member);
    return { member, connection, token, session: new UserSession(connection, token) };
  });
}

function rootOf(clients: UserClients): UserSession {
  const root = [...clients].find(([{ name }]) => name === 'root')?.[1][0];
  if (root === undefined) throw new Error('the accounts have no root user');
  return root.session;
}

const withoutRoles = (user: TestUser): TestUser => ({ ...user, roles: [], rights: new Rights(false, []) });

async function untilResponses(cluster: AuthCluster, sent: readonly SentCase[], timeoutMs: number): Promise<void> {
  const isWaiting = ({ pending }: SentCase): boolean => pending.result === undefined;
  for (let waited = 0; waited < timeoutMs && sent.some(isWaiting); waited += 1) await cluster.clock.advance(1);
  for (const each of sent) if (isWaiting(each)) each.pending.cancel();
}
