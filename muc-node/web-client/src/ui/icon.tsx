// Icons, drawn on a grid of 20 by 20.

const PATHS = {
  attach: "M16.5 9.5l-6.3 6.3a4 4 0 01-5.7-5.7L11 3.6a2.7 2.7 0 013.8 3.8l-6.3 6.3a1.3 1.3 0 01-1.9-1.9L12.5 6",
  back: "M12 4l-6 6 6 6",
  bell: "M3.5 14.5h13L15 12V8A5 5 0 005 8v4zM8.5 17.3h3",
  bold: "M6 4h4.5a3 3 0 010 6H6h5.5a3 3 0 010 6H6zM7 4v12",
  calendar: "M3 5h14v12H3zM3 9h14M7 3v3M13 3v3",
  check: "M4 10l4 4 8-8",
  clock: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15M10 6v4l2.5 2",
  close: "M5 5l10 10M15 5L5 15",
  code: "M7 6l-4 4 4 4M13 6l4 4-4 4",
  conversation: "M3 4h14v10H9l-4 3v-3H3z",
  down: "M10 4v12M5 11l5 5 5-5",
  download: "M10 3v10M6 9l4 4 4-4M4 17h12",
  edit: "M3 17l1-4 10-10 3 3L7 16zM12 5l3 3",
  emoji: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15M7 12q3 3 6 0M7.5 7.5v1M12.5 7.5v1",
  file: "M4.5 2.5h7l4 4v11h-11zM11 3v4h4",
  format: "M2 15l4-10 4 10M3.5 12h5M18 9v6M18 12a2.7 3 0 10-5.4 0 2.7 3 0 005.4 0",
  forward: "M8 4l6 6-6 6",
  goTo: "M3 10h13M11 5l5 5-5 5",
  inbox: "M2.5 11L5 4h10l2.5 7v5h-15zM3 11h4l1 2h4l1-2h4",
  info: "M10 2.5a7.5 7.5 0 100 15 7.5 7.5 0 000-15M10 9.5v4M10 6.5v.2",
  italic: "M9 4h6M5 16h6M12 4L8 16",
  list: "M7 5h10M7 10h10M7 15h10M3 5h.5M3 10h.5M3 15h.5",
  logOut: "M8 3H4v14h4M8 10h9M14 7l3 3-3 3",
  people: "M8 3a3 3 0 100 6 3 3 0 000-6M2 17c0-7 12-7 12 0M14 4q3 2 0 5M16 12q2 2 2 5",
  picture: "M2.5 4h15v12h-15zM3 14l4-5 4 5 2-2 4 3.5M13.5 6.5a1 1 0 100 2 1 1 0 000-2",
  plus: "M10 4v12M4 10h12",
  quote: "M4 4v12M8 6h8M8 10h8M8 14h5",
  reply: "M7 4L3 8l4 4M3 8h8q6 0 6 8",
  room: "M8 3L6 17M14 3l-2 14M4 7h13M3 13h13",
  search: "M9 3a6 6 0 100 12A6 6 0 009 3M14 14l3 3",
  send: "M10 16V4M5 9l5-5 5 5",
  settings: "M3 6h14M3 14h14M7 3v6M13 11v6",
  strike: "M3 10h14M14 6c-1-3-8-3-8 1M6 14c1 3 8 3 8-1",
  trash: "M3 6h14M8 6V3h4v3M5 6l1 11h8l1-11",
  unread: "M11 5H2.5v11h14v-6M3 6l6.5 5L12 9M16 3a2 2 0 100 4 2 2 0 000-4",
  urgent: "M10 3l8 14H2zM10 8.5v3.5M10 14.5v.2",
};

type Name = keyof typeof PATHS;

export function Icon({ name }: { name: Name }) {
  return (
    <svg viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

interface ButtonProps {
  icon: Name;
  label: string;
  /** Makes the button a toggle. */
  pressed?: boolean;
  onClick: () => void;
}

export function IconButton({ icon, label, pressed, onClick }: ButtonProps) {
  return (
    <button
      type="button"
      class="icon"
      data-icon={icon}
      aria-label={label}
      title={label}
      aria-pressed={pressed}
      onClick={onClick}
    >
      <Icon name={icon} />
    </button>
  );
}
