// The user's opt-out of read receipts.
import { useClient } from '@throng/client/react';
import { type ReactElement, useCallback } from 'react';
import { useKit } from '../kit.ts';
import { FormDialog } from '../ui/Form.tsx';
import { Dialog } from '../ui/Overlay.tsx';
import { useLoad } from '../ui/useLoad.ts';

export function ReceiptsDialog(): ReactElement {
  const kit = useKit();
  const client = useClient();
  const { data, error } = useLoad(useCallback(() => client.receiptSharing(), [client]));
  if (!data) {
    return (
      <Dialog title={kit.t('Read receipts')}>
        <p role="status">{error ?? kit.t('Loading…')}</p>
      </Dialog>
    );
  }
  return (
    <FormDialog title={kit.t('Read receipts')} action={kit.t('Save')} submit={(fields) => client.shareReceipts(fields('sharing') !== '')}>
      <label className="check">
        <input type="checkbox" name="sharing" defaultChecked={data.sharing} />
        {kit.t('Share read receipts')}
      </label>
      <p>
        {data.enabled
          ? kit.t('If you turn this off, others cannot see what you have read, and you cannot see what they have read.')
          : kit.t('This app has turned read receipts off for everybody.')}
      </p>
    </FormDialog>
  );
}
