export const hasAttention = () => !document.hidden && document.hasFocus();
