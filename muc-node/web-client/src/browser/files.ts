// The HTTP requests for files.
import type { removeLocation } from "../location/remove";
import type { FileService, FileStatus } from "../state/files";
import { Failure } from "../xmpp/link";

/** The URL of the script. The build defines this constant. */
declare const LOCATION_REMOVER: string;

const STATUS_TIMEOUT_MS = 20_000;

/** A browser remembers that an import has failed, unless the URL differs. */
let failedImports = 0;

/** The node explains a refusal in plain text. A proxy in front of it sends a page instead. */
function refusal(status: number, type: string | null, body: string) {
  if (type?.startsWith("text/plain")) return new Failure("refused", body.trim());
  return new Failure(status === 413 ? "proxy-limit" : "refused");
}

export const fileService: FileService = {
  async removeLocation(file) {
    const script = (await import(`${LOCATION_REMOVER}#${failedImports}`).catch(() => {
      failedImports++;
      throw new Failure("upload-interrupted");
    })) as { removeLocation: typeof removeLocation };
    return script.removeLocation(file);
  },

  // `fetch` does not report the progress of an upload.
  put: (path, file, signal, onProgress) =>
    new Promise((resolve, reject) => {
      const request = new XMLHttpRequest();
      signal.addEventListener("abort", () => request.abort());
      request.upload.onprogress = ({ loaded }) => onProgress(loaded);
      request.onloadend = () => {
        if (request.status === 201) resolve();
        else if (request.status === 0) reject(new Failure("upload-interrupted"));
        else reject(refusal(request.status, request.getResponseHeader("content-type"), request.responseText));
      };
      request.open("PUT", path);
      request.send(file);
    }),

  async status(method, path) {
    try {
      const response = await fetch(`${path}?status`, { method, signal: AbortSignal.timeout(STATUS_TIMEOUT_MS) });
      if (response.ok) return (await response.json()) as FileStatus;
      if (response.status === 404) throw new Failure("item-not-found");
      throw refusal(response.status, response.headers.get("content-type"), await response.text());
    } catch (error) {
      throw error instanceof Failure ? error : Failure.offline();
    }
  },
};
