/** Reads a file mostly sequentially through one reused buffer, since allocating would cost more than reading. */
import { type FileHandle, open } from 'node:fs/promises';
import { readFailure } from './corruption.ts';

const WINDOW_BYTES = 1024 * 1024;

export class FileWindow {
  readonly size: number;
  readonly #file: FileHandle;
  readonly #windowBytes: number;
  #buffer = Buffer.alloc(0);
  #start = 0;
  #end = 0;

  private constructor(file: FileHandle, size: number, windowBytes: number) {
    this.#file = file;
    this.size = size;
    this.#windowBytes = windowBytes;
  }

  static async open(path: string, windowBytes = WINDOW_BYTES): Promise<FileWindow> {
    const file = await open(path, 'r');
    try {
      return new FileWindow(file, (await file.stat()).size, windowBytes);
    } catch (error: unknown) {
      await file.close();
      throw error;
    }
  }

  /** Opens the file, runs `work` on it, and closes it. */
  static async over<T>(path: string, work: (file: FileWindow) => Promise<T>): Promise<T> {
    const file = await FileWindow.open(path, WINDOW_BYTES);
    try {
      return await work(file);
    } catch (error: unknown) {
      throw readFailure(path, error);
    } finally {
      await file.close();
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  /** Returns at least `bytes` bytes from offset `at`, fewer at the end of the file. Valid until the next call. */
  async from(at: number, bytes: number): Promise<Buffer> {
    if (at < this.#start || Math.min(at + bytes, this.size) > this.#end) {
      const room = Math.max(bytes, this.#windowBytes);
      if (room > this.#buffer.length) this.#buffer = Buffer.allocUnsafeSlow(room);
      this.#start = at;
      this.#end = at;
      const end = Math.min(at + this.#buffer.length, this.size);
      while (this.#end < end) {
        const { bytesRead } = await this.#file.read(this.#buffer, this.#end - at, end - this.#end, this.#end);
        if (bytesRead === 0) break;
        this.#end += bytesRead;
      }
    }
    return this.#buffer.subarray(at - this.#start, this.#end - this.#start);
  }
}
