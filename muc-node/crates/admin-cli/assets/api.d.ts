// The JSON forms of the types in the warren-admin crate, as far as the page uses them.

export type Reply = Partial<{ status: Status; peering: Peering; room: Room; note: string }>;

export interface Status {
  domain: string;
  siteNames?: Record<string, string>;
  nodes: NodeStatus[];
  peers: PeerSummary[];
  files?: { usedBytes: number; quotaBytes: number; peers: { waiting: number }[] };
  recovery?: { ended?: string; sources: RecoverySource[] };
  problems: Problem[];
}

export interface RecoverySource {
  domain: string;
  trusted: boolean;
  state: "Waiting" | "Running" | "Done" | "Unable" | "Unknown";
  rooms: number;
  roomsDone: number;
  messages: number;
  files: number;
  untrusted: number;
  lostFiles: number;
  failedRooms: number;
}

export interface NodeStatus {
  name: string;
  responded: boolean;
  version: string;
  started: string | null;
  ready: boolean;
  shards: number;
  rooms: number;
  sessions: number;
  store: { location: string; available: boolean };
  connections: { kind: string; remote: string; up: boolean; detail: string }[];
  certificates: { purpose: string; expires: string | null }[];
}

export interface Problem {
  reason: string;
  severity: "Error" | "Warning";
  subject: string;
  message: string;
  remedy: string;
  since: string | null;
  nodes: string[];
}

export type PeeringState = "Idle" | "Joined" | "Connecting" | "Degraded" | "Unreachable" | "Rejected" | "Unknown";

export interface Traffic {
  state: PeeringState;
  reason: string;
  backlog: number;
  lagMillis: number;
  bytesSent: number;
  bytesReceived: number;
}

export interface PeerSummary extends Traffic {
  domain: string;
  peerings: number;
  joined: number;
  link?: { authentication?: string; bearer?: LinkBearer; today?: LinkUsage };
  site: PeerSite;
}

export interface LinkBearer {
  slow: boolean;
  bitsPerSecond: number;
  atLeast: boolean;
}

export interface LinkUsage {
  bytes: number;
  budgetBytes?: number;
  spent: boolean;
}

export interface PeerSite {
  state: string;
  expires?: string;
  lastContact?: string;
  report?: { version: string; problems: Pick<Problem, "reason" | "severity">[] };
}

export interface Peering extends Traffic {
  conversation?: boolean;
  room: string;
  peer: string;
  direction: "Uplink" | "Downlink";
}

export interface Room {
  room: string;
  title: string;
  origin: "Declared" | "UserCreated" | "Undeclared" | "Copy" | "Unknown";
  detached?: boolean;
  conversation?: boolean;
  node: string | null;
  localOccupants: number;
  remoteOccupants: number;
}
