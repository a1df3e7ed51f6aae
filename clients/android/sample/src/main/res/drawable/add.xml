<vector xmlns:android="http://schemas.android.com/apk/res/android" android:width="24dp" android:height="24dp" android:viewportWidth="24" android:viewportHeight="24">
    <path android:fillColor="#3F5AA9" android:pathData="M11,4h2v7h7v2h-7v7h-2v-7H4v-2h7z" />
</vector>
