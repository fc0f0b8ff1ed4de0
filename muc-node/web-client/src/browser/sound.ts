// The notification sound. It is synthesised, so there is no file to download.

const NOTES_HZ = [660, 880];
const NOTE_SPACING_SECONDS = 0.1;
const NOTE_SECONDS = 0.35;
/** A burst of messages, as after an outage, causes one sound. */
const MIN_INTERVAL_MS = 2000;

let audio: AudioContext | undefined;
let playedAt = 0;

export function chime() {
  // A browser holds sounds back until the user has used the page, and would then play them all.
  if (navigator.userActivation?.hasBeenActive === false || Date.now() - playedAt < MIN_INTERVAL_MS) return;
  playedAt = Date.now();
  audio ??= new AudioContext();
  for (const [index, frequency] of NOTES_HZ.entries()) {
    const start = audio.currentTime + index * NOTE_SPACING_SECONDS;
    const tone = new OscillatorNode(audio, { frequency });
    const volume = new GainNode(audio);
    volume.gain.setValueAtTime(0.15, start).exponentialRampToValueAtTime(0.001, start + NOTE_SECONDS);
    tone.connect(volume).connect(audio.destination);
    tone.start(start);
    tone.stop(start + NOTE_SECONDS);
  }
}
