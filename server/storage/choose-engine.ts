/**
 * Chooses the storage engine at startup, without opening or changing anything. Importing RocksDB's prebuilt binding
 * aborts the process and cannot be caught, so this file checks for a compiled binding without importing it.
 */
import { readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { ClassicLevelEngine } from './engine/classic-level-engine.ts';
import { EngineError, type Engine, type EngineName } from './engine/engine.ts';
import type { EngineOptions } from './engine/guarded-engine.ts';
import { RocksdbEngine } from './engine/rocksdb-engine.ts';
import { DataDirectoryError } from './storage-errors.ts';

export type ProductionEngine = Exclude<EngineName, 'memory'>;

/** The installed files that the choice of engine depends on. Tests pass fake ones. */
export interface EngineHost {
  /** The directory of the `rocksdb` package, or undefined if it is not installed. */
  readonly rocksdbFolder: string | undefined;
  listFiles(folder: string): readonly string[];
}

export function thisHost(): EngineHost {
  return { rocksdbFolder: rocksdbFolder(), listFiles };
}

export interface EngineChoice {
  readonly engine: ProductionEngine;
  /** Why this engine was chosen, for the startup log. */
  readonly reason: string;
}

/**
 * Chooses the engine. `createdBy` is the engine that created the data directory, or undefined for a new directory.
 * `auto` keeps that engine. For a new directory it picks RocksDB if that can load, and classic-level otherwise. Throws
 * EngineError UNSUPPORTED if the engine cannot load, and DataDirectoryError WRONG_ENGINE if another engine created the
 * directory.
 */
export function chooseEngine(
  requested: 'auto' | ProductionEngine,
  createdBy: EngineName | undefined,
  host: EngineHost,
): EngineChoice {
  if (createdBy === 'memory') throw new EngineError('UNSUPPORTED', 'the data directory was made by a test');
  if (requested !== 'auto' && createdBy !== undefined && requested !== createdBy)
    throw wrongEngine(requested, createdBy);
  const obstacle = rocksdbRefusal(host);
  const wanted = requested === 'auto' ? createdBy : requested;
  if (wanted === undefined) {
    return obstacle === undefined
      ? { engine: 'rocksdb', reason: 'the default' }
      : { engine: 'classic-level', reason: `the default here, because ${obstacle}` };
  }
  if (wanted === 'rocksdb' && obstacle !== undefined) throw cannotLoad(obstacle, createdBy);
  return { engine: wanted, reason: requested === 'auto' ? 'it created the data directory' : 'it was requested' };
}

/** Creates an engine. Call `chooseEngine` first: opening RocksDB where it cannot load aborts the process. */
export function createEngine(engine: ProductionEngine, location: string, options?: EngineOptions): Engine {
  return engine === 'rocksdb' ? new RocksdbEngine(location, options) : new ClassicLevelEngine(location, options);
}

/** Returns the reason why RocksDB cannot load on this host, or undefined if it can. */
export function rocksdbRefusal(host: EngineHost): string | undefined {
  if (host.rocksdbFolder === undefined) return 'the package rocksdb is not installed';
  const files = host.listFiles(join(host.rocksdbFolder, 'build', 'Release'));
  return files.some((file) => file.endsWith('.node')) ? undefined : 'the package rocksdb is not compiled';
}

function rocksdbFolder(): string | undefined {
  try {
    return dirname(createRequire(import.meta.url).resolve('rocksdb/package.json'));
  } catch {
    return undefined; // The optional dependency is not installed.
  }
}

function listFiles(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch {
    return []; // A missing directory contains no binding.
  }
}

/** The package's own install script fails, because it compiles without the flags below. */
const INSTALL_COMMAND = 'npm install rocksdb@5.2.1 --ignore-scripts';
/** The sources predate C++20, and rely on standard headers that included <cstdint> before GCC 13. */
const COMPILE_COMMAND =
  "CXXFLAGS='-std=gnu++17 -include cstdint -w' npm explore rocksdb -- node-gyp rebuild --jobs=max";

function cannotLoad(obstacle: string, createdBy: ProductionEngine | undefined): EngineError {
  const steps = `install g++, make and python3, then run \`${INSTALL_COMMAND}\` and \`${COMPILE_COMMAND}\``;
  const remedy = `To get RocksDB, ${steps} in the project that contains Quorate. For a global installation, add \
--global after npm`;
  const message =
    createdBy === undefined
      ? `the storage engine rocksdb cannot load: ${obstacle}. ${remedy}. Or use --storage-engine classic-level`
      : `the data directory was made by rocksdb, which cannot load: ${obstacle}. ${remedy}. Or start with an empty data \
directory as a new member`;
  return new EngineError('UNSUPPORTED', message);
}

function wrongEngine(requested: ProductionEngine, createdBy: EngineName): DataDirectoryError {
  const message = `the data directory was made by ${createdBy}, but ${requested} was requested: start with \
--storage-engine ${createdBy}, or with an empty data directory as a new member`;
  return new DataDirectoryError('WRONG_ENGINE', message);
}
