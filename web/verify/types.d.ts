/** What the page asks of its worker. */
export interface Order {
  program: WebAssembly.Module;
  files: [path: string, content: Blob][];
  args: string[];
}

/** What the verifier prints: see `crates/offline/examples/verifier.rs`. */
export type Answer = Report | { error: string };

export interface Report {
  exit: number;
  isEvidence: boolean;
  comparedFiles: number | null;
  unsuccessful: string | null;
  text: string;
}

declare global {
  /** Only workers have it, and their types cannot be mixed with those of pages. */
  class FileReaderSync {
    readAsArrayBuffer(blob: Blob): ArrayBuffer;
  }
  interface DataTransferItem {
    getAsFileSystemHandle?(): Promise<FileSystemHandle | null>;
  }
}
