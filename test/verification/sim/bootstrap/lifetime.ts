/**
 * Enumerates the life of three machines and a connected client after the first bootstrap. Members stop, start and dial
 * each other in any order, and any response to the client can be lost. The rules see only cluster IDs, whereas the
 * checks know the history that each disk holds.
 */
import { hello, REMOVED } from '../../../../server/rpc/peer/peer-frames.ts';
import { SEED_MARK } from '../../../../server/storage/data-dir/bootstrap-disks.ts';
import type * as realRules from './lifetime-rules.ts';

export type Rules = typeof realRules;

const NAMES = ['a', 'b', 'c'] as const;
type Name = (typeof NAMES)[number];
const SUBSETS = [1, 2, 3, 4, 5, 6, 7].map((bits) => NAMES.filter((_, at) => (bits >> at) & 1));

interface History {
  readonly clusterId: bigint;
  readonly voters: readonly Name[];
  readonly forcedFrom?: number;
  readonly restoredFrom?: number;
}

interface Machine {
  /** An index into `State.histories`. */
  readonly history: number;
  readonly isRunning: boolean;
  readonly isRemoved: boolean;
}

interface State {
  readonly histories: readonly History[];
  readonly machines: Readonly<Record<Name, Machine>>;
  /** The history in which the client holds its locks, and the members that it last saw there. */
  readonly client: { readonly history: number; readonly members: readonly Name[] };
  readonly operationsLeft: number;
}

/** The next state, or a violation. */
type Outcome = State | string;
type Step = readonly [label: string, outcome: Outcome];

const running = (history: number): Machine => ({ history, isRunning: true, isRemoved: false });
const memberIdOf = (name: Name): bigint => BigInt(NAMES.indexOf(name) + 1);

/** Every bootstrap of the same machines has the same flags, and new disks. */
function bootstrapped(rules: Rules, voters: readonly Name[], serial: number): History {
  const disks = new Map(voters.map((name) => [memberIdOf(name), `${SEED_MARK}${name}${serial}`]));
  return { clusterId: rules.bootstrappedId(BigInt(`0x${voters.join('')}`), disks), voters };
}

/** Returns the number of states within `operations` steps of the operator. Throws the shortest trace of a violation. */
export function enumerateLifetime(rules: Rules, operations: number): number {
  const first: State = {
    histories: [bootstrapped(rules, NAMES, 0)],
    machines: { a: running(0), b: running(0), c: running(0) },
    client: { history: 0, members: NAMES },
    operationsLeft: operations,
  };
  const visits = new Map([[keyOf(first), { state: first, trace: 'bootstrap' }]]);
  for (const { state, trace } of visits.values()) {
    for (const [label, next] of new Steps(rules, state).all()) {
      if (typeof next === 'string') throw new Error(`${next}: ${trace}, ${label}`);
      if (next === state) continue;
      const key = keyOf(next);
      if (!visits.has(key)) visits.set(key, { state: next, trace: `${trace}, ${label}` });
    }
  }
  return visits.size;
}

function keyOf({ histories, machines, client, operationsLeft }: State): string {
  const clusters = histories.map(({ clusterId, voters, forcedFrom, restoredFrom }) => [
    clusterId,
    voters.join(''),
    forcedFrom,
    restoredFrom,
  ]);
  return [
    clusters,
    NAMES.map((name) => Object.values(machines[name])),
    client.history,
    client.members,
    operationsLeft,
  ].join();
}

class Steps {
  readonly #running: readonly Name[];
  /** The histories in which a majority of the voters runs. */
  readonly #serving: readonly number[];
  readonly rules: Rules;
  readonly state: State;

  constructor(rules: Rules, state: State) {
    this.rules = rules;
    this.state = state;
    const { machines, histories } = state;
    this.#running = NAMES.filter((name) => machines[name].isRunning);
    this.#serving = histories.flatMap(({ voters }, at) =>
      2 * voters.filter((name) => machines[name].isRunning && machines[name].history === at).length > voters.length
        ? [at]
        : [],
    );
  }

  *all(): Generator<Step> {
    for (const name of NAMES) {
      if (!this.#running.includes(name)) yield [`${name} starts`, this.#start(name, false)];
      else yield [`${name} stops`, this.#with(name, { isRunning: false })];
    }
    for (const names of SUBSETS.filter((subset) => subset.every((name) => this.#running.includes(name))))
      yield [`the client reaches ${names.join('+')}`, this.#probe(names)];
    for (const from of this.#running)
      for (const to of this.#running) if (from !== to) yield [`${from} dials ${to}`, this.#dial(from, to)];
    const operationsLeft = this.state.operationsLeft - 1;
    if (operationsLeft >= 0) yield* new Steps(this.rules, { ...this.state, operationsLeft }).#operations();
  }

  *#operations(): Generator<Step> {
    const { rules, state } = this;
    const serial = state.histories.length;
    for (const names of SUBSETS.filter((subset) => !subset.some((name) => this.#running.includes(name))))
      yield [`${names.join('+')} bootstrap on empty disks`, this.#found(bootstrapped(rules, names, serial))];
    for (const name of NAMES) {
      const { history, isRunning } = state.machines[name];
      const { clusterId, voters } = this.#history(history);
      const others = voters.filter((voter) => voter !== name);
      if (this.#serving.includes(history) && voters.includes(name) && others.length > 0)
        yield [`${name} is removed`, { ...state, histories: this.#withVoters(history, others) }];
      if (isRunning) continue;
      // A partition can hide running peers from the checks of both procedures.
      yield [`${name} forces a new cluster`, this.#start(name, true)];
      const restoredId = rules.successorId(clusterId, 'restored', BigInt(serial));
      yield [`${name} is restored`, this.#found({ clusterId: restoredId, voters: [name], restoredFrom: history })];
      for (const at of this.#serving) {
        const grown = NAMES.filter((other) => other === name || this.#history(at).voters.includes(other));
        yield [
          `${name} joins history ${at}`,
          { ...this.#with(name, running(at)), histories: this.#withVoters(at, grown) },
        ];
      }
    }
  }

  #start(name: Name, isForced: boolean): Outcome {
    const { history, isRemoved } = this.state.machines[name];
    const identity = { clusterId: this.#history(history).clusterId, isRemoved };
    const decision = this.rules.decide({
      kind: 'used',
      identity,
      isForced,
      random: BigInt(this.state.histories.length),
    });
    if (decision.kind === 'force')
      return this.#found({ clusterId: decision.clusterId, voters: [name], forcedFrom: history });
    if (isForced) return 'a member cannot be recovered';
    if (decision.kind === 'removed') return isRemoved ? this.state : 'a healthy member stops';
    return isRemoved ? 'a removed member serves again' : this.#with(name, { isRunning: true });
  }

  #dial(from: Name, to: Name): Outcome {
    const [caller, callee] = [this.state.machines[from].history, this.state.machines[to].history];
    const { clusterId, voters, forcedFrom } = this.#history(callee);
    const sent = hello(
      { clusterId: this.#history(caller).clusterId, memberId: memberIdOf(from) },
      memberIdOf(to),
      'control',
    );
    const refusal = this.rules.helloRefusal(
      sent,
      { clusterId, memberId: memberIdOf(to) },
      () => !voters.includes(from),
    );
    const isRemoved = forcedFrom === caller || (caller === callee && !voters.includes(from));
    if (refusal?.includes(REMOVED) === true)
      return isRemoved ? this.#with(from, { isRunning: false, isRemoved }) : 'a healthy member stops';
    if (isRemoved) return 'a removed member keeps running';
    return (refusal === undefined) === (caller === callee) ? this.state : 'a handshake mistakes the history of a peer';
  }

  /** A client loses its locks exactly if the cluster ID changes, so one ID must never lead it to two histories. */
  #probe(names: readonly Name[]): Outcome {
    const { client, machines } = this.state;
    const own = this.#history(client.history);
    const sightings = names.map((address) => {
      const { history } = machines[address];
      return {
        address,
        history,
        clusterId: this.#history(history).clusterId,
        hasLeader: this.#serving.includes(history),
      };
    });
    if (sightings.some(({ clusterId, history }) => clusterId === own.clusterId && history !== client.history))
      return 'a client uses two histories as one';
    const chosen = this.rules.nextCluster(
      { clusterId: own.clusterId, endpoints: NAMES, memberAddresses: client.members },
      sightings,
    );
    const next = sightings.find(({ clusterId }) => clusterId === chosen)?.history;
    const seen = [...new Set(sightings.map(({ history }) => history))];
    if (next === undefined) {
      const isStuck = seen.length === 1 && seen.every((at) => this.#serving.includes(at) && this.#replaces(at, names));
      return isStuck ? 'a client does not follow the replacement of its cluster' : this.state;
    }
    if (next !== client.history && seen.includes(client.history)) return 'a client leaves a cluster that responds';
    if (next !== client.history && !this.#replaces(next, names))
      return 'a client follows a cluster that has not replaced its own';
    const { voters } = this.#history(next);
    return next === client.history && voters === client.members
      ? this.state
      : { ...this.state, client: { history: next, members: voters } };
  }

  /** Returns whether the history `at` was made from the client's, or has left that cluster too few machines for a quorum. */
  #replaces(at: number, reached: readonly Name[]): boolean {
    const { client, machines } = this.state;
    const { forcedFrom, restoredFrom } = this.#history(at);
    if ((forcedFrom ?? restoredFrom) === client.history) return true;
    const taken = client.members.filter((name) => reached.includes(name) && machines[name].history === at);
    return this.#history(client.history).forcedFrom !== at && 2 * taken.length > client.members.length;
  }

  #history(at: number): History {
    return this.state.histories[at] as History;
  }

  #withVoters(at: number, voters: readonly Name[]): readonly History[] {
    return this.state.histories.with(at, { ...this.#history(at), voters });
  }

  #with(name: Name, changes: Partial<Machine>): State {
    const { machines } = this.state;
    return { ...this.state, machines: { ...machines, [name]: { ...machines[name], ...changes } } };
  }

  #found(history: History): State {
    const { histories, machines } = this.state;
    const founders = Object.fromEntries(history.voters.map((name) => [name, running(histories.length)]));
    return { ...this.state, histories: [...histories, history], machines: { ...machines, ...founders } };
  }
}
