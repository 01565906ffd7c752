/** Copies the disks one after another under writes, restores all copies, and starts a majority before the other members. */
import type { Random } from '../../../../server/lib/random.ts';
import type { Fatal } from '../../../../server/node/fatal.ts';
import { PeerNetwork } from '../../../../testing/peer-network.ts';
import { chance, pick, shuffled, streamOf } from '../../../../testing/virtual/draws.ts';
import { get, put } from '../../../server/node/requests.ts';
import { drawRestore, type RestoreScenario } from '../plan/draw-restore.ts';
import { describeError, type World } from '../world/world.ts';
import { type MemberDeps, RestoredMember } from './member.ts';

const PROGRESS_MS_MAX = 30_000;
/** The first write after the restore. Every value of the old history is lower. */
const RESTORED_VALUE = 1_000_000;

export class RestoreDrill {
  readonly counts = { 'restore conflicts': 0, 'restore reads': 0 };
  readonly #world: World;
  readonly #scenario: RestoreScenario;
  readonly #random: Random;
  readonly #members: readonly RestoredMember[];
  /** The members that have found a conflict and are not restarted. */
  readonly #stopped = new Set<RestoredMember>();
  #late: readonly RestoredMember[] = [];
  #appendLoss = 0;
  #written = 0;
  /** The revision of the latest acknowledged write. */
  #revision = 0;

  constructor(world: World) {
    const { seed } = world.plan;
    this.#world = world;
    this.#scenario = drawRestore(seed);
    this.#random = streamOf(seed, 'restore steps');
    const deps: MemberDeps = {
      world,
      voters: Array.from({ length: this.#scenario.voters }, (_, index) => BigInt(index + 1)),
      peers: new PeerNetwork(world.time, seed, { add: (line) => world.trace.line(line) }),
      isLost: (sent) =>
        sent.kind === 'raft' && sent.message.type === 'appendRequest' && chance(this.#random, this.#appendLoss),
      onFatal: (member, fatal) => this.#onFatal(member, fatal),
    };
    this.#members = deps.voters.map((id) => new RestoredMember(id, deps));
  }

  async run(): Promise<void> {
    await this.#start(this.#members);
    for (const restore of await this.#copyAll()) restore();
    this.#world.trace.line(`all disks are restored: ${JSON.stringify(this.#scenario)}`);
    await this.#world.sleep(5_000);
    const order = this.#scenario.isOldestFirst ? this.#members : shuffled(this.#random, this.#members);
    const majority = (order.length + 1) / 2;
    this.#late = order.slice(majority);
    this.#written = RESTORED_VALUE;
    await this.#start(order.slice(0, majority));
    await this.#write(pick(this.#random, [1, 1, 10, 80]));
    this.#appendLoss = this.#scenario.appendLoss;
    await this.#start(this.#late);
    for (const member of this.#late) void this.#writeThrough(member);
    for (let step = 0; step < 100; step += 1) {
      for (const member of this.#late) void this.#read(member);
      if (step % 25 === 24) await this.#write(1);
      await this.#world.sleep(20);
    }
    this.#appendLoss = 0;
    for (const member of this.#members)
      await this.#repeat(
        `m${member.id} neither serves nor stops`,
        async () => this.#stopped.has(member) || this.#read(member),
      );
  }

  async #copyAll(): Promise<readonly (() => void)[]> {
    const restores: (() => void)[] = [];
    for (const member of this.#members) {
      await this.#write(pick(this.#random, [1, 5, 40]));
      await this.#world.sleep(pick(this.#random, [0, 300]));
      restores.push(member.copy());
      const { event } = this.#scenario;
      const ended =
        event === 'nothing' ? [] : this.#members.filter((one) => event !== 'election' || one === this.#leader);
      for (const one of ended) one.kill();
      await this.#world.sleep(2_000);
      await this.#start(ended);
      await Promise.all(ended.map((one) => this.#writeThrough(one)));
    }
    return restores;
  }

  get #leader(): RestoredMember | undefined {
    return this.#members.find(({ running }) => running?.node.core.role === 'leader');
  }

  async #start(members: readonly RestoredMember[]): Promise<void> {
    await Promise.all(members.map((member) => member.start()));
  }

  async #write(count: number): Promise<void> {
    for (let left = count; left > 0; left -= 1) {
      this.#written += 1;
      await this.#repeat('no write succeeds', async () => {
        const reply = await this.#leader?.running?.kv.put(put('key', String(this.#written))).catch(() => undefined);
        this.#revision = reply?.header.revision ?? this.#revision;
        return reply !== undefined;
      });
    }
  }

  /** The first proposal of a restored member can have the ID of one that the member made after its disk was copied. */
  async #writeThrough({ id, running }: RestoredMember): Promise<void> {
    const revision = this.#revision;
    const reply = await running?.kv.put(put('other', '')).catch(() => undefined);
    if (reply !== undefined && reply.header.revision <= revision)
      this.#world.report('restore-write', `a write through m${id} has the result of an earlier one`);
  }

  /** Resolves with whether a linearizable read has succeeded. */
  async #read({ id, running }: RestoredMember): Promise<boolean> {
    const revision = this.#revision;
    const reply = await running?.kv.range(get('key')).catch(() => undefined);
    if (reply === undefined) return false;
    this.counts['restore reads'] += 1;
    const [kv] = reply.kvs;
    if (kv === undefined || Number(kv.value) < RESTORED_VALUE || kv.modRevision < revision)
      this.#world.report('restore-read', `m${id} reads ${kv?.value}, which precedes an acknowledged write`);
    return true;
  }

  async #repeat(problem: string, attempt: () => Promise<boolean>): Promise<void> {
    const { time, report } = this.#world;
    const timer = time.after(PROGRESS_MS_MAX, () => report('restore-progress', problem));
    while (!(await attempt())) await this.#world.sleep(50);
    timer.cancel();
  }

  #onFatal(member: RestoredMember, { cause, error }: Fatal): void {
    this.#world.trace.line(`m${member.id} stops: ${cause}`);
    if (cause !== 'otherHistory' || !this.#late.includes(member))
      return this.#world.report('restore-stop', `m${member.id} stopped: ${describeError(error)}`);
    this.counts['restore conflicts'] += 1;
    member.kill();
    // A process that crashes before it has recorded the conflict must find it again.
    if (chance(this.#random, 0.5)) void member.start();
    else this.#stopped.add(member);
  }
}
