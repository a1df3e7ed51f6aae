<vector xmlns:android="http://schemas.android.com/apk/res/android" android:width="24dp" android:height="24dp" android:viewportWidth="24" android:viewportHeight="24">
    <path android:fillColor="#3F5AA9" android:pathData="M3,3h18v14H8l-5,5z" />
</vector>
