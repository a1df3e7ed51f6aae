// The user's opt-out of read receipts.
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback } from 'react';
import { FormDialog } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';

export function ReceiptsDialog(): ReactElement {
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => client.receiptSharing(), [client]));
  if (!data) {
    return (
      <Dialog title="Read receipts">
        <p role="status">{error ?? 'Loading…'}</p>
      </Dialog>
    );
  }
  return (
    <FormDialog title="Read receipts" action="Save" submit={(fields) => client.shareReceipts(fields('sharing') !== '')}>
      <label className="check">
        <input type="checkbox" name="sharing" defaultChecked={data.sharing} />
        Share read receipts
      </label>
      <p>
        {data.enabled
          ? 'If you turn this off, others cannot see what you have read, and you cannot see what they have read.'
          : 'This app has turned read receipts off for everybody.'}
      </p>
    </FormDialog>
  );
}
