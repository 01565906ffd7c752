/**
 * Chooses the storage engine at startup, without opening or changing anything. Importing RocksDB's prebuilt binding on
 * an unsupported Node.js version aborts the process and cannot be caught, so this file decides whether the binding can
 * load without importing it.
 */
import { existsSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { ClassicLevelEngine } from './engine/classic-level-engine.js';
import { EngineError, type Engine, type EngineName } from './engine/engine.js';
import type { EngineOptions } from './engine/guarded-engine.js';
import { RocksdbEngine } from './engine/rocksdb-engine.js';
import { DataDirectoryError } from './storage-errors.js';

export type ProductionEngine = Exclude<EngineName, 'memory'>;

/** The platform facts that the choice of engine depends on. Tests pass fake ones. */
export interface EngineHost {
  readonly platform: string;
  readonly arch: string;
  /** In the format of `process.versions.node`, such as "20.20.2". */
  readonly nodeVersion: string;
  readonly isMusl: boolean;
  /** The directory of the `rocksdb` package, or undefined if it is not installed. */
  readonly rocksdbFolder: string | undefined;
  listFiles(folder: string): readonly string[];
}

export function thisHost(): EngineHost {
  return {
    platform: process.platform,
    arch: process.arch,
    nodeVersion: process.versions.node,
    // The binding's loader uses the same check to pick a prebuilt binary.
    isMusl: existsSync('/etc/alpine-release'),
    rocksdbFolder: rocksdbFolder(),
    listFiles,
  };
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
  if (wanted === 'rocksdb' && obstacle !== undefined) throw cannotLoad(obstacle, createdBy, host);
  return { engine: wanted, reason: requested === 'auto' ? 'it created the data directory' : 'it was requested' };
}

/** Creates an engine. Call `chooseEngine` first: opening RocksDB where it cannot load aborts the process. */
export function createEngine(engine: ProductionEngine, location: string, options?: EngineOptions): Engine {
  return engine === 'rocksdb' ? new RocksdbEngine(location, options) : new ClassicLevelEngine(location, options);
}

/** Returns the reason why RocksDB cannot load on this host, or undefined if it can. */
export function rocksdbRefusal(host: EngineHost): string | undefined {
  if (host.rocksdbFolder === undefined) return 'the package rocksdb is not installed';
  // A binding that was built from source runs on every Node.js version from 18 on.
  if (host.listFiles(join(host.rocksdbFolder, 'build', 'Release')).some(isBinding)) return undefined;
  const refusal = prebuiltRefusal(host);
  if (refusal !== undefined) return refusal;
  if (!host.listFiles(join(host.rocksdbFolder, 'prebuilds', 'linux-x64')).some(isBinding)) {
    return 'the package rocksdb has no binding for this platform';
  }
  return undefined;
}

/** Returns the reason why the prebuilt binding does not suit this host, or undefined if it does. */
function prebuiltRefusal(host: EngineHost): string | undefined {
  const { platform, arch } = host;
  if (platform !== 'linux' || arch !== 'x64' || host.isMusl) {
    const here = `${platform}-${arch}${host.isMusl ? ' with musl' : ''}`;
    return `RocksDB's prebuilt binding is for linux-x64 with glibc and this is ${here}`;
  }
  if (!isTestedNode(host.nodeVersion)) {
    return `RocksDB's prebuilt binding runs on Node.js 20.15 to 20.x and this is ${host.nodeVersion}`;
  }
  return undefined;
}

/** Whether this Node.js version can load RocksDB's prebuilt binding. 20.12 and all versions from 21 on abort. */
function isTestedNode(version: string): boolean {
  const [major = 0, minor = 0] = version.split('.').map(Number);
  return major === 20 && minor >= 15;
}

function isBinding(file: string): boolean {
  return file.endsWith('.node');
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

/** Without install scripts, every npm release only unpacks the package, which includes the prebuilt binding. */
const INSTALL_COMMAND = 'npm install rocksdb@5.2.1 --ignore-scripts';
/** The sources predate C++20, and rely on standard headers that included <cstdint> before GCC 13. */
const COMPILE_COMMAND =
  "CXXFLAGS='-std=gnu++17 -include cstdint -w' npm explore rocksdb -- node-gyp rebuild --jobs=max";

function cannotLoad(obstacle: string, createdBy: ProductionEngine | undefined, host: EngineHost): EngineError {
  const steps =
    prebuiltRefusal(host) === undefined
      ? `run \`${INSTALL_COMMAND}\``
      : `install g++, make and python3, then run \`${INSTALL_COMMAND}\` and \`${COMPILE_COMMAND}\``;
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
