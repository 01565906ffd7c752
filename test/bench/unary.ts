/**
 * Benchmarks unary puts and linearizable gets on three members of Quorate and of etcd. Rounds alternate between the
 * programs, so that background load affects both alike. This benchmark has no targets.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { spreadOf } from '../e2e/figures.js';
import type { Program } from '../harness/etcd.js';
import { Contender, type Operation, type Shape } from './contender.js';
import type { LoadResult } from './h2load.js';

export interface UnaryOptions {
  readonly programs: readonly Program[];
  readonly operations: readonly Operation[];
  /** The numbers of calls in flight to measure. Each must match an entry of `concurrencies`. */
  readonly inFlights: readonly number[];
  /** Duration of one round, for each load and program. */
  readonly seconds: number;
  readonly rounds: number;
  /** Node.js flags for Quorate's members. */
  readonly nodeArgs: readonly string[];
}

/** Medians over all rounds. */
export interface UnaryFigure {
  readonly program: Program;
  readonly operation: Operation;
  readonly inFlight: number;
  readonly perSecond: number;
  readonly perSecondMin: number;
  readonly perSecondMax: number;
  readonly meanMs: number;
  readonly p99Ms: number;
}

interface Measured {
  readonly contender: Contender;
  readonly results: LoadResult[];
  /** Throughput of the latest run, used to choose the number of calls that gives the next run its target duration. */
  perSecond: number;
}

/** 1, 64 and 1,024 calls in flight. Each connection reads or writes its own key. */
const concurrencies: readonly Omit<Shape, 'operation'>[] = [
  { connections: 1, streams: 1 },
  { connections: 8, streams: 8 },
  { connections: 8, streams: 128 },
];
/** Calls per stream in the first run, which only estimates the program's throughput. */
const firstCalls = 40;
const firstCallsMin = 400;

export async function runUnary(options: UnaryOptions): Promise<readonly UnaryFigure[]> {
  const folder = await mkdtemp(join(tmpdir(), 'quorate-bench-'));
  const contenders: Contender[] = [];
  try {
    for (const program of options.programs) {
      contenders.push(await Contender.start(program, folder, options.nodeArgs));
    }
    return await measureAll(contenders, options);
  } finally {
    for (const contender of contenders) await contender.end();
    await rm(folder, { recursive: true });
  }
}

async function measureAll(contenders: readonly Contender[], options: UnaryOptions): Promise<readonly UnaryFigure[]> {
  const figures: UnaryFigure[] = [];
  for (const shape of chosenShapes(options)) figures.push(...(await measureShape(contenders, shape, options)));
  for (const { program, leaderPid } of contenders) console.log(`process of ${program}'s leader: ${leaderPid}`);
  return figures;
}

function chosenShapes({ operations, inFlights }: UnaryOptions): readonly Shape[] {
  const loads = concurrencies.filter((concurrency) => inFlights.includes(inFlightOf(concurrency)));
  return operations.flatMap((operation) => loads.map((load) => ({ operation, ...load })));
}

function inFlightOf({ connections, streams }: Omit<Shape, 'operation'>): number {
  return connections * streams;
}

async function measureShape(
  contenders: readonly Contender[],
  shape: Shape,
  { seconds, rounds }: UnaryOptions,
): Promise<readonly UnaryFigure[]> {
  const measured = contenders.map((contender): Measured => ({ contender, results: [], perSecond: 0 }));
  for (const one of measured) {
    const calls = Math.max(firstCallsMin, firstCalls * shape.streams);
    one.perSecond = (await one.contender.measure(shape, calls)).perSecond;
    one.perSecond = (await one.contender.measure(shape, callsFor(shape, one.perSecond, seconds / 2))).perSecond;
  }
  for (let round = 0; round < rounds; round += 1) {
    for (const one of measured) {
      const result = await one.contender.measure(shape, callsFor(shape, one.perSecond, seconds));
      one.perSecond = result.perSecond;
      one.results.push(result);
    }
  }
  return measured.map(({ contender, results }) => figureFrom(contender.program, shape, results));
}

/** Returns the number of calls per connection for a run of `seconds`. */
function callsFor({ connections }: Shape, perSecond: number, seconds: number): number {
  return Math.ceil((perSecond * seconds) / connections);
}

function figureFrom(program: Program, shape: Shape, results: readonly LoadResult[]): UnaryFigure {
  const perSecond = spreadOf(results.map((result) => result.perSecond));
  return {
    program,
    operation: shape.operation,
    inFlight: inFlightOf(shape),
    perSecond: perSecond.median,
    perSecondMin: perSecond.min,
    perSecondMax: perSecond.max,
    meanMs: spreadOf(results.map(({ meanMs }) => meanMs)).median,
    p99Ms: spreadOf(results.map(({ p99Ms }) => p99Ms)).median,
  };
}
