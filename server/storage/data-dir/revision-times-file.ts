/**
 * The file `revision-times`, from which a restarted member knows the age of its history. Its first line is the cluster ID,
 * and each further line has a Unix time in milliseconds and the revision at that time.
 * If it is lost or damaged, the member keeps its history for one more retention period.
 */
import { readFile, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Logger } from '../../lib/logger.js';

const FILE_NAME = 'revision-times';
const LINE = /^(\d{1,15}) (\d{1,16})\n/gm;

interface RevisionTime {
  readonly wallTimeMs: number;
  readonly revision: number;
}

export class RevisionTimesFile {
  #saving = Promise.resolve();
  #isSaving = false;
  #hasFailed = false;

  private constructor(
    readonly loaded: readonly RevisionTime[],
    private readonly path: string,
    private readonly heading: string,
    private readonly logger: Logger,
  ) {}

  static async open(dataDir: string, clusterId: bigint, logger: Logger): Promise<RevisionTimesFile> {
    const path = join(dataDir, FILE_NAME);
    const heading = `cluster ${clusterId.toString(16)}\n`;
    const text = await readFile(path, 'utf8').catch(() => '');
    const samples = [...text.matchAll(LINE)].map(([, ms, revision]) => ({
      wallTimeMs: Number(ms),
      revision: Number(revision),
    }));
    const isValid = text.startsWith(heading) && samples.every((sample, at) => follows(sample, samples[at - 1]));
    return new RevisionTimesFile(isValid ? samples : [], path, heading, logger);
  }

  /** Starts to replace the file, unless the previous write is still in progress. */
  save(samples: readonly RevisionTime[]): void {
    if (this.#isSaving) return;
    this.#isSaving = true;
    const lines = samples.map(({ wallTimeMs, revision }) => `${Math.ceil(wallTimeMs)} ${revision}\n`);
    this.#saving = this.#write(this.heading + lines.join(''));
  }

  /** Resolves when no write is in progress. */
  saved(): Promise<void> {
    return this.#saving;
  }

  async #write(text: string): Promise<void> {
    try {
      await writeFile(`${this.path}.tmp`, text, { mode: 0o600, flush: true });
      await rename(`${this.path}.tmp`, this.path);
      this.#hasFailed = false;
    } catch (error) {
      if (!this.#hasFailed) this.logger.warn('cannot save the times of the revisions', { error });
      this.#hasFailed = true;
    }
    this.#isSaving = false;
  }
}

function follows(sample: RevisionTime, before: RevisionTime | undefined): boolean {
  return before === undefined || (sample.wallTimeMs >= before.wallTimeMs && sample.revision > before.revision);
}
